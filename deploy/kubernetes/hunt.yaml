# A hunt as an Indexed Job: each pod runs one shard.
#
#   kubectl apply -f deploy/kubernetes/hunt.yaml
#   kubectl get job/hunt --watch      # until it is Complete, or Failed if a seed has failed
#   kubectl apply -f deploy/kubernetes/merge.yaml
#   kubectl logs --follow job/hunt-merge
#
# A pod that is evicted, or loses its machine, is replaced by one that resumes from its checkpoint.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: hunt
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: hunt
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
    # Evicted and preempted pods do not count as failures.
    - action: Ignore
      onPodConditions:
      - type: DisruptionTarget
    # Exit code 2 has no rule, so it is retried. It means a usage error, but also a crash of Go's runtime, which GOTRACEBACK
    # cannot turn into a signal in a container's first process.
    # Failed seeds are a result, and a retry would give the same one.
    - action: FailIndex
      onExitCodes:
        containerName: simrun
        operator: In
        values: [1, 3, 5, 6]
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
      containers:
      - name: simrun
        image: simrun # replace with the image that you have built from the Dockerfile and pushed
        args: [hunt, --seeds, "1000000", --out, /hunt]
        env:
        # Kubernetes gives a pod its index, but not the number of shards. Keep this equal to completions.
        - name: JOB_COMPLETIONS
          value: "8"
        resources:
          requests:
            cpu: "4"
            memory: 2Gi
          limits:
            cpu: "4"
            memory: 4Gi
        volumeMounts:
        - name: hunt
          mountPath: /hunt
      volumes:
      - name: hunt
        persistentVolumeClaim:
          claimName: hunt
