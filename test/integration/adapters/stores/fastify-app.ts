import fastifyCookie from '@fastify/cookie';
import fastifySession, { type FastifySessionOptions } from '@fastify/session';
import Fastify, { type FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface Session {
    user?: string;
    cart?: string;
  }
}

export const HOUR_MS = 3_600_000;

export type RequestAction = (request: FastifyRequest) => unknown;

interface Visit {
  readonly status: number;
  /** The user after the action, `anonymous`, or an error as JSON. */
  readonly body: string;
  /** The cookie that the browser has afterwards. */
  readonly cookie: string;
}

/** Sends a request, whose handler runs `action`. */
export type SessionApp = (cookie: string, action?: RequestAction) => Promise<Visit>;

export async function createApp(options: Omit<FastifySessionOptions, 'secret'>): Promise<SessionApp> {
  const actions: (RequestAction | undefined)[] = [];
  const app = Fastify();
  await app.register(fastifyCookie);
  await app.register(fastifySession, {
    secret: 'a secret of at least 32 characters',
    saveUninitialized: false,
    cookie: { secure: false, maxAge: HOUR_MS },
    ...options,
  });
  app.get<{ Params: { index: string } }>('/:index', async (request) => {
    const action = actions[Number(request.params.index)];
    await action?.(request);
    const session = request.session as FastifyRequest['session'] | null;
    return session?.user ?? 'anonymous';
  });
  return async (cookie, action) => {
    const url = `/${actions.length}`;
    actions.push(action);
    const response = await app.inject({ url, cookies: { sessionId: cookie } });
    return {
      status: response.statusCode,
      body: response.body,
      cookie: response.cookies.at(-1)?.value ?? cookie,
    };
  };
}

export async function logIn(request: FastifyRequest): Promise<void> {
  await request.session.regenerate();
  request.session.user = 'ada';
}

export const LOGOUTS: Readonly<Record<string, RequestAction>> = {
  destroy: (request) => request.session.destroy(),
  regenerate: (request) => request.session.regenerate(),
};

export const LATE_REGENERATIONS: Readonly<Record<string, RequestAction>> = {
  'regenerate with the user': (request) => request.session.regenerate(['user']),
  'regenerate, and then assign the user': logIn,
};

export const LATE_SAVES: Readonly<Record<string, RequestAction>> = {
  'no change': () => undefined,
  'a change': (request) => request.session.set('cart', 'a book'),
  save: (request) => request.session.save(),
  'new cookie options': (request) => request.session.options({ maxAge: 2 * HOUR_MS }),
  async 'reload, and a save of the earlier object'(request) {
    const earlier = request.session;
    await earlier.reload();
    await request.session.save();
    earlier.cart = 'a book';
    await earlier.save();
  },
};
