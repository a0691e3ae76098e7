# A web service, a Celery worker and Redis. `make-images.sh` makes the images from this machine's
# programs. `dns` keeps the names of killed services from being looked up outside Docker.

x-python: &python
  image: tasks-python
  working_dir: /app
  volumes: ["./web.py:/app/web.py:ro", "./worker.py:/app/worker.py:ro"]
  environment:
    REDIS_URL: redis://broker
    MISTAKE: ${MISTAKE:-}
  dns: 127.0.0.1
  dns_opt: ["timeout:1", "attempts:1"]
  depends_on: [broker]

services:
  web:
    <<: *python
    command: gunicorn --bind 0.0.0.0:8000 --threads 16 --keep-alive 600 web:app
    ports: ["8000:8000"]

  worker:
    <<: *python
    command: python3 -m celery --app worker --quiet worker --pool solo --without-gossip --without-mingle --without-heartbeat
    # With kombu 5.2, a worker exits if connecting to Redis times out.
    restart: always
    healthcheck: { test: test -e /ready, interval: 2s, retries: 30 }

  broker:
    image: tasks-redis
    command: redis-server --dir /data --appendonly yes --appendfsync always --save "" --protected-mode no --hz 1
    volumes: ["data:/data"]
    dns: 127.0.0.1

volumes:
  data:
