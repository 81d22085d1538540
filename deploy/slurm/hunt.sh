#!/bin/bash
# A hunt as a job array: each task runs one shard. From the root of the repository, on a shared file system:
#
#   go build ./cmd/simrun
#   sbatch --parsable deploy/slurm/hunt.sh --seeds 1000000              # prints the id of the job, such as 1234
#   sbatch --dependency=afterany:1234 --wrap './simrun merge simrun-out' # afterok would wait forever if a seed fails
#
# A task that is preempted, or loses its machine, is requeued and resumes. One that reaches its time limit is not
# requeued: submit the same hunt again to resume it. Finished shards then exit immediately.

#SBATCH --job-name=hunt
#SBATCH --array=1-8
#SBATCH --cpus-per-task=8
#SBATCH --time=4:00:00
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=hunt-%A-%a.log

# With exec, signals to the batch shell reach simrun, and its exit code is that of the task.
exec ./simrun hunt --jobs "$SLURM_CPUS_PER_TASK" "$@"
