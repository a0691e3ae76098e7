services:
  web:
    image: bench-dotnet
    command: /dotnet/dotnet Sets.dll
    working_dir: /app
    dns: 127.0.0.1
    volumes: ["data:/data"]

volumes:
  data:
