# PostgreSQL, with a line for its configuration from SETTING.
services:
  db:
    image: checkout-postgres
    entrypoint:
      - sh
      - -ec
      - |
        for sample in /usr/share/postgresql/*/postgresql.conf.sample; do echo "$$SETTING" >>"$$sample"; done
        exec /entrypoint.sh
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
      SETTING: ${SETTING:-}
    volumes: ["data:/var/lib/postgresql/data"]
    dns: 127.0.0.1
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60 }
