// The HTTP side: shared sessions, and a login limit that all processes count together.
/** @import { ErrorRequestHandler, RequestHandler } from 'express' */
/** @import { Peer } from 'rumeur' */
import { createHash, timingSafeEqual } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { RumeurStore } from 'rumeur/express-session';
import { RumeurRateLimitStore } from 'rumeur/rate-limit';

/** @param {Peer} db @param {string} secret */
export const createSessions = (db, secret) =>
  session({
    store: new RumeurStore(db),
    name: 'chat',
    secret,
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 86_400_000, sameSite: 'lax', secure: 'auto' },
  });

/** @param {Peer} db @param {RequestHandler} sessions @param {string} password */
export function createApp(db, sessions, password) {
  const app = express();
  app.use((_req, res, next) => {
    res.set('Content-Security-Policy', "default-src 'self'; img-src data:; frame-ancestors 'none'");
    next();
  });
  app.use(express.static(fileURLToPath(new URL('public', import.meta.url))));
  app.use(sessions, express.json());

  const limitLogins = rateLimit({
    store: new RumeurRateLimitStore(db.bucket('exact')),
    limit: 5,
    windowMs: 60_000,
    skipSuccessfulRequests: true,
    message: { error: 'Too many attempts. Try again in a minute.' },
  });

  app.get('/session', (req, res) => {
    res.json({ server: db.name, user: req.session.user });
  });

  app.post('/session', limitLogins, (req, res, next) => {
    const user = typeof req.body?.user === 'string' ? req.body.user.trim().slice(0, 20) : '';
    const isPasswordCorrect = typeof req.body?.password === 'string' && isEqual(req.body.password, password);
    if (!user || !isPasswordCorrect) {
      return res.status(401).json({ error: 'Enter a name and the correct password.' });
    }
    // A new session id prevents session fixation.
    req.session.regenerate((error) => {
      if (error) return next(error);
      req.session.user = user;
      req.session.save((error) => (error ? next(error) : res.sendStatus(204)));
    });
  });

  app.delete('/session', (req, res, next) => {
    req.session.destroy((error) => (error ? next(error) : res.clearCookie('chat').sendStatus(204)));
  });

  return app.use(handleError);
}

/** @type {ErrorRequestHandler} */
function handleError(error, _req, res, next) {
  if (res.headersSent) return next(error);
  if (error.expose) return res.status(error.status).json({ error: error.message });
  console.error(`A request failed: ${error}.`, error.hint ?? '');
  res.status(503).json({ error: 'The chat is unavailable. Are at least two processes running?' });
}

/** Compares in constant time. @param {string} a @param {string} b */
const isEqual = (a, b) =>
  timingSafeEqual(createHash('sha256').update(a).digest(), createHash('sha256').update(b).digest());
