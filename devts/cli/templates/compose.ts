/** `compose.yaml` of each template: PostgreSQL, and three replicas behind one port. */
export const COMPOSE_FILE =
  `# Compose reads the two secrets from .env, which is not in Git.
services:
  app:
    build: .
    deploy:
      replicas: 3
    restart: unless-stopped
    environment:
      DATABASE_URL: postgres://app:\${DB_PASSWORD:?set it in .env}@db/app
      CLUSTER_SECRET: \${APP_SECRET:?set it in .env}
      DATA: ""
    depends_on:
      db:
        condition: service_healthy
  db:
    image: postgres:18
    restart: unless-stopped
    environment:
      POSTGRES_USER: app
      POSTGRES_PASSWORD: \${DB_PASSWORD:?set it in .env}
    volumes:
      - db:/var/lib/postgresql
    healthcheck:
      test: pg_isready --host 127.0.0.1 --username app
      interval: 2s
      retries: 30
  proxy:
    image: nginx:stable-alpine
    restart: unless-stopped
    ports:
      - 127.0.0.1:8000:8000
    configs:
      - source: nginx
        target: /etc/nginx/conf.d/default.conf
    depends_on:
      - app

volumes:
  db:

configs:
  nginx:
    content: |
      server {
        listen 8000;
        # With a variable, nginx asks Docker again for the replicas' addresses.
        resolver 127.0.0.11 valid=2s;
        set $$app app;
        location / {
          proxy_pass http://$$app:8000;
          proxy_set_header Host $$http_host;
          proxy_connect_timeout 2s;
        }
      }
`;
