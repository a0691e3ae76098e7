# A checkout service with PostgreSQL and Redis. `make-images.sh` makes the images from this machine's
# programs. `dns` keeps the names of killed services from being looked up outside Docker.

services:
  app:
    image: ${PYTHON_IMAGE:-checkout-python}
    command: gunicorn --bind 0.0.0.0:8000 --threads 64 --keep-alive 600 --chdir /app app:app
    volumes: ["./app.py:/app/app.py:ro"]
    environment:
      DATABASE_URL: postgresql://postgres@db/postgres
      CACHE_HOST: cache
      MISTAKE: ${MISTAKE:-}
    ports: ["8000:8000"]
    dns: 127.0.0.1
    # A library's timeout does not cover the lookup of a name, which waits while a service is down.
    dns_opt: ["timeout:1", "attempts:1"]
    depends_on:
      db: { condition: service_healthy }
      cache: { condition: service_started }

  db:
    image: ${POSTGRES_IMAGE:-checkout-postgres}
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes: ["data:/var/lib/postgresql/data"]
    dns: 127.0.0.1
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60 }

  cache:
    image: ${REDIS_IMAGE:-checkout-redis}
    command: redis-server --save "" --protected-mode no
    dns: 127.0.0.1

volumes:
  data:
