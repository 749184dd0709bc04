# Three servers, each with a volume. Save this beside the Dockerfile, and run:
#
#   echo "CLUSTER_SECRET=$(openssl rand -hex 32)" > .env
#   docker compose up --build
#
# To deploy without downtime, replace one at a time:
#
#   for id in app-0 app-1 app-2; do docker compose up --build --wait $id || break; done
x-server: &server
  build: .
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  healthcheck:
    # The port opens once the node has started. The images have no curl.
    test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8000"]
    interval: 5s
    start_period: 5m

x-environment: &environment
  CLUSTER_SECRET: ${CLUSTER_SECRET:?set it in .env}
  JOIN: tcp://app-0:7946,tcp://app-1:7946,tcp://app-2:7946
  DATA_FILE: /data/shop.db

services:
  app-0:
    <<: *server
    environment: { <<: *environment, NODE_ID: app-0 }
    ports: ["127.0.0.1:8001:8000"]
    volumes: ["app-0:/data"]
  app-1:
    <<: *server
    environment: { <<: *environment, NODE_ID: app-1 }
    ports: ["127.0.0.1:8002:8000"]
    volumes: ["app-1:/data"]
  app-2:
    <<: *server
    environment: { <<: *environment, NODE_ID: app-2 }
    ports: ["127.0.0.1:8003:8000"]
    volumes: ["app-2:/data"]

volumes:
  app-0:
  app-1:
  app-2:
