# Three servers and their database. Save this beside the Dockerfile, and run:
#
#   echo "CLUSTER_SECRET=$(openssl rand -hex 32)" > .env
#   echo "DB_PASSWORD=$(openssl rand -hex 16)" >> .env
#   docker compose up --build
services:
  shop:
    build: .
    deploy: { replicas: 3 }
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    ports: ["127.0.0.1:8001-8003:8000"]
    environment:
      CLUSTER_SECRET: ${CLUSTER_SECRET:?set it in .env}
      DATABASE_URL: postgres://shop:${DB_PASSWORD:?set it in .env}@db/shop
    healthcheck:
      # The port opens once the node has started. The images have no curl.
      test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8000"]
      interval: 5s
      start_period: 1m
    depends_on:
      db: { condition: service_healthy }

  db:
    image: postgres:18
    restart: unless-stopped
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: ${DB_PASSWORD:?set it in .env}
      POSTGRES_INITDB_ARGS: --data-checksums
    volumes: ["data:/var/lib/postgresql"]
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=shop]
      interval: 2s
      retries: 30

volumes:
  data:
