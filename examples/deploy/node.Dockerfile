# Save this as Dockerfile, beside server.ts.
FROM node:26-slim
WORKDIR /app
# If devts is in vendor/, uncomment the next line.
# COPY vendor vendor
COPY package.json package-lock.json server.ts ./
RUN npm ci --omit=dev
# With SQLite, a volume is mounted here.
RUN install --directory --owner=1000 --group=1000 /data
USER 1000:1000
# Without a shell in between, the server gets SIGTERM.
CMD ["node", "server.ts"]
