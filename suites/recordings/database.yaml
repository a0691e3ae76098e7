# PostgreSQL for both applications.
services:
  db:
    image: recordings-postgres
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
      LANG: C.UTF-8
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: { test: pg_isready -h 127.0.0.1 -U postgres, interval: 2s, retries: 90 }
