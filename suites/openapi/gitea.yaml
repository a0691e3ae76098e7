services:
  gitea:
    image: bench-gitea
    command:
      - sh
      - -ec
      - |
        if [ ! -e /data/app.ini ]; then
          cp /gitea.ini /data/app.ini
          gitea -c /data/app.ini migrate
          gitea -c /data/app.ini admin user create --admin --username ann --password only-for-tests --email ann@example.com
        fi
        exec gitea -c /data/app.ini web
    ports: ["3000:3000"]
    volumes: ["./gitea.ini:/gitea.ini:ro"]
    dns: 127.0.0.1
    depends_on:
      db: { condition: service_healthy }

  db:
    extends: { file: database.yaml, service: db }

volumes:
  data:
