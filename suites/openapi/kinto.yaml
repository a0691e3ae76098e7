services:
  kinto:
    image: bench-kinto
    command: [sh, -ec, "/packages/bin/kinto migrate --ini /kinto.ini; exec /packages/bin/kinto start --ini /kinto.ini"]
    ports: ["8888:8888"]
    volumes: ["./kinto.ini:/kinto.ini:ro"]
    dns: 127.0.0.1
    depends_on:
      db: { condition: service_healthy }

  db:
    extends: { file: database.yaml, service: db }
    # Kinto needs UTF-8, which `initdb` takes from the locale.
    environment: { LANG: C.UTF-8 }
    volumes: ["/usr/lib/locale/C.utf8:/usr/lib/locale/C.utf8:ro"]

volumes:
  data:
