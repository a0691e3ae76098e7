# A web server that exits as soon as it gets SIGTERM. Its Service still sends it connections then, so
# every rollout loses requests. To fix that, take the `#` away before `lifecycle`.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: busybox:stable
          command: [sh, -c, "trap exit TERM; echo hello > /tmp/index.html; httpd -f -p 8080 -h /tmp & wait"]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 1}
          # lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: http}]
