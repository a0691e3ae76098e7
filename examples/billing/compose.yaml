# A billing service with PostgreSQL. Run `make-images.sh` first. This finds its bug, without a plan:
#     assize explore examples/billing/compose.yaml --openapi /openapi.json --until-invalid

services:
  app:
    image: checkout-python
    command: gunicorn --bind 0.0.0.0:8000 --threads 16 --keep-alive 600 --chdir /app app:app
    volumes: ["./app.py:/app/app.py:ro", "./openapi.json:/app/openapi.json:ro"]
    environment:
      DATABASE_URL: postgresql://postgres@db/postgres
    ports: ["8000:8000"]
    depends_on:
      db: { condition: service_healthy }

  db:
    image: checkout-postgres
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60 }

volumes:
  data:
