# Save this as Dockerfile, beside server.ts.
FROM denoland/deno:2.9.11
WORKDIR /app
# If devts is in vendor/, uncomment the next line.
# COPY vendor vendor
COPY deno.json deno.lock server.ts ./
RUN deno install --entrypoint server.ts
# With SQLite, a volume is mounted here.
RUN install --directory --owner=1000 --group=1000 /data
USER 1000:1000
# Without a shell in between, the server gets SIGTERM.
CMD ["deno", "run", "-A", "server.ts"]
