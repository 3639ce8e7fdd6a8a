# Mounts the backup volume so that the files can be copied out. Set the image to the one that the members use.
apiVersion: v1
kind: Pod
metadata:
  name: leasehold-backup-reader
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: reader
      image: leasehold:0.8.0
      # Exits after an hour, because backup jobs on other nodes cannot mount the volume meanwhile.
      command: [sleep, "3600"]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: backups
          mountPath: /backups
          readOnly: true
  volumes:
    - name: backups
      persistentVolumeClaim:
        claimName: leasehold-backups
