# Merges the results of all shards of hunt.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: hunt-merge
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
      containers:
      - name: simrun
        image: simrun
        args: [merge, /hunt]
        volumeMounts:
        - name: hunt
          mountPath: /hunt
      volumes:
      - name: hunt
        persistentVolumeClaim:
          claimName: hunt
