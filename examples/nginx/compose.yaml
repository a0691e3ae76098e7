# nginx in front of an application. A second nginx stands in for that, so one image is enough.
# `dns` keeps the names of killed services from being looked up outside Docker.

services:
  proxy:
    image: ${NGINX_IMAGE:-example-nginx}
    command: nginx -e stderr -c /nginx.conf
    volumes: ["./${PROXY:-right}.conf:/nginx.conf:ro"]
    ports: ["8080:8080"]
    dns: 127.0.0.1
    depends_on: [app]

  app:
    image: ${NGINX_IMAGE:-example-nginx}
    command: nginx -e stderr -c /nginx.conf
    volumes: ["./app.conf:/nginx.conf:ro"]
    dns: 127.0.0.1
