/** Three web applications with a cart in the session, for tests of their stores. */

// @ts-types="@types/express"
import express from "express";
// @ts-types="@types/express-session"
import session from "express-session";
import cookies from "@fastify/cookie";
import fastifySession, { type SessionStore } from "@fastify/session";
import fastify, { type FastifyInstance } from "fastify";
import { Hono } from "hono";
import { type Session, sessionMiddleware } from "hono-sessions";

type Cart = Record<string, number>;

declare module "express-session" {
  interface SessionData {
    user: string;
    cart: Cart;
    theme: string;
  }
}

declare module "fastify" {
  interface Session {
    user?: string;
    cart?: Cart;
    theme?: string;
  }
}

/** Returns the application with Express. Requests with `?slow` await `wait` before they use the cart. */
export function expressApp(
  store: session.Store,
  wait: () => Promise<void>,
): express.Express {
  const app = express();
  app.use(session({
    store,
    secret: "test",
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 86_400_000 },
    rolling: true,
  }));
  app.get("/login", (request, response, next) => {
    request.session.regenerate((error) => {
      if (error) return next(error);
      request.session.user = "ada";
      response.send("in");
    });
  });
  app.get("/add/:article", async (request, response) => {
    const { params, query, session } = request;
    if ("slow" in query) await wait();
    session.cart = { ...session.cart, [params.article]: 1 };
    response.send("added");
  });
  app.get("/theme/:name", ({ params, session }, response) => {
    const before = session.theme ?? "";
    session.theme = params.name;
    response.send(before);
  });
  app.get("/wait", async (_, response) => {
    await wait();
    response.send("waited");
  });
  app.get("/cart", ({ session }, response) => {
    response.json(session.user ? session.cart ?? {} : null);
  });
  app.get("/logout", ({ session }, response, next) => {
    session.destroy((error) => error ? next(error) : response.send("out"));
  });
  return app;
}

/** Returns the same application with Hono. */
export function honoApp(
  store: Parameters<typeof sessionMiddleware>[0]["store"],
  wait: () => Promise<void>,
): Hono<
  {
    Variables: {
      session: Session<{ user: string; cart: Cart; theme: string }>;
    };
  }
> {
  const app: ReturnType<typeof honoApp> = new Hono();
  app.use(sessionMiddleware({ store, expireAfterSeconds: 86_400 }));
  app.get("/login", (context) => {
    context.get("session").set("user", "ada");
    return context.text("in");
  });
  app.get("/add/:article", async (context) => {
    if (context.req.query("slow") !== undefined) await wait();
    const session = context.get("session");
    const article = context.req.param("article");
    session.set("cart", { ...session.get("cart"), [article]: 1 });
    return context.text("added");
  });
  app.get("/theme/:name", (context) => {
    const session = context.get("session");
    const before = session.get("theme") ?? "";
    session.set("theme", context.req.param("name"));
    return context.text(before);
  });
  app.get("/wait", (context) => wait().then(() => context.text("waited")));
  app.get("/cart", (context) => {
    const session = context.get("session");
    return context.json(session.get("user") ? session.get("cart") ?? {} : null);
  });
  app.get("/logout", (context) => {
    context.get("session").deleteSession();
    return context.text("out");
  });
  return app;
}

/** Returns the same application with Fastify. */
export function fastifyApp(
  store: SessionStore,
  wait: () => Promise<void>,
): FastifyInstance {
  const app = fastify();
  app.register(cookies).register(fastifySession, {
    store,
    secret: "test".repeat(8),
    saveUninitialized: false,
    cookie: { maxAge: 86_400_000, secure: false },
  });
  app.get("/login", async (request) => {
    await request.session.regenerate();
    request.session.user = "ada";
    return "in";
  });
  app.get<{ Params: { article: string } }>("/add/:article", async (request) => {
    const { params, session, url } = request;
    if (url.endsWith("?slow")) await wait();
    session.cart = { ...session.cart, [params.article]: 1 };
    return "added";
  });
  app.get<{ Params: { name: string } }>(
    "/theme/:name",
    ({ params, session }) => {
      const before = session.theme ?? "";
      session.theme = params.name;
      return before;
    },
  );
  app.get("/wait", () => wait().then(() => "waited"));
  app.get(
    "/cart",
    ({ session }) => JSON.stringify(session.user ? session.cart ?? {} : null),
  );
  app.get("/logout", async ({ session }) => {
    await session.destroy();
    return "out";
  });
  return app;
}
