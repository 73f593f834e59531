import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket as Wire } from 'node:net';
import type { Socket } from 'socket.io';
import type { WebSocket } from 'ws';
import { RumeurError } from '../../model/base/errors.js';
import { overloaded } from './limits.js';
import type { Usher } from './auth-hook.js';
import { type CheckedPass, unauthenticated } from '../../services/auth/authorizer.js';
import { after, bodyBytesOf, charge } from '../http/auth/throttle.js';
import { Visit } from './throttled-session.js';
import type { Arrival, Warden } from '../../services/auth/authenticator.js';

/** Sessions that are not let in yet. They take no places of clients; for one more the oldest goes. */
const MOST_STRANGERS = 4096;

/** Engine.IO would take another session than we do, unpack JSONP whose packets nobody has counted, or never answer. */
const isOdd = (query: URLSearchParams, transport: string): boolean =>
  query.getAll('sid').length > 1 ||
  query.has('j') ||
  query.getAll('transport').some((named) => named !== transport);

/** The Socket.IO door of a secure peer. A token comes within a session, so until then its address pays. */
export class EventsUsher implements Usher {
  readonly #warden: Warden;
  readonly #bySession = new Map<string, Visit>();
  readonly #byFirstRequest = new WeakMap<IncomingMessage, Visit>();
  readonly #strangers = new Set<Visit>();
  /** Left for callers without a token: from however many addresses, they leave half of all to others. */
  #publicPlaces: number;

  constructor(warden: Warden, places: number) {
    this.#warden = warden;
    this.#publicPlaces = Math.ceil(places / 2);
  }

  behind(outer: Server): Server {
    const inner = createServer();
    outer.on('request', (request, response) => this.#request(inner, request, response));
    outer.on('upgrade', (request: IncomingMessage & { websocket?: WebSocket }, wire: Wire, head) =>
      this.#inTurn(request, 'websocket', (visit) => {
        inner.emit('upgrade', request, wire, head);
        // Where Engine.IO leaves it. One that we cannot pace must not stay.
        if (request.websocket) visit.carriedBy(request.websocket, wire);
        else wire.destroySoon();
      }),
    );
    return inner;
  }

  #request(inner: Server, request: IncomingMessage, response: ServerResponse): void {
    this.#inTurn(request, 'polling', (visit, isKnown) => {
      // A session pays for its packets; a file of the client, or an error, is paid for here.
      charge(isKnown ? undefined : visit.pass.holder.account, request, response);
      // Socket.IO would compress its client anew each time, in the threads that the disk needs.
      delete request.headers['accept-encoding'];
      inner.emit('request', request, response);
      // A poll that is read to its end counts as given up.
      if (isKnown && request.method === 'POST') visit.posted(request);
    });
  }

  #inTurn(request: IncomingMessage, transport: string, next: (visit: Visit, isKnown: boolean) => void): void {
    const query = new URL(request.url ?? '', 'http://peer').searchParams;
    const known = this.#bySession.get(query.get('sid') ?? '');
    const { pass } = known ?? this.#warden.identify(request);
    const bytes = bodyBytesOf(request);
    const waitMs = pass.holder.account ? pass.holder.account.queue() : 0;
    if (waitMs === undefined || isOdd(query, transport) || known?.hasRoomFor(bytes) === false) {
      this.#warden.secureListener.rateLimiter.recordFailure(pass.address);
      return void request.socket.destroy();
    }
    after(waitMs, request.socket, () => {
      const visit = known ?? new Visit(pass);
      if (!known) this.#byFirstRequest.set(request, visit);
      this.#warden.secureListener.setUser(request.socket, visit);
      next(visit, known !== undefined);
    });
  }

  knocks(connection: Socket['conn']): void {
    const visit = this.#visitOf(connection);
    const { sid } = connection.transport;
    this.#bySession.set(sid, visit);
    this.#strangers.add(visit);
    connection.once('close', () => {
      this.#bySession.delete(sid);
      this.#strangers.delete(visit);
    });
    visit.opened(connection);
    const [oldest] = this.#strangers;
    if (this.#strangers.size > MOST_STRANGERS) oldest?.cut();
  }

  admit(client: Socket, seat: () => void): CheckedPass {
    const visit = this.#visitOf(client.conn);
    try {
      if (!visit.isWaiting || client.conn.readyState !== 'open')
        throw unauthenticated('a connection has one attempt');
      const arrival = this.#warden.identify(client.request, client.handshake.auth, visit.pass.address);
      const { pass } = arrival;
      client.conn.once(
        'close',
        this.#warden.admit(arrival, (why) => visit.end(why)),
      );
      this.#checkPlace(arrival, client);
      seat();
      visit.entered(client, pass);
      this.#strangers.delete(visit);
      if (!pass.isAnonymous) pass.record('logins', { act: 'connect' });
      return pass;
    } catch (error) {
      visit.pass.holder.account?.turnedAway();
      visit.end();
      throw error;
    }
  }

  #checkPlace({ pass }: Arrival, client: Socket): void {
    const { grants, account } = pass.holder;
    if (!account) return;
    if (account.pauseMs > 1000) {
      this.#warden.secureListener.rateLimiter.recordFailure(pass.address);
      throw new RumeurError('RATE_LIMITED', 'this caller has to pause', {
        hint: 'connect again in ten seconds',
      });
    }
    if (!pass.isAnonymous) return;
    if (grants.length === 0)
      throw pass.refuse({ act: 'connect' }, unauthenticated('this peer needs a token'));
    if (this.#publicPlaces === 0)
      throw overloaded('all places for clients without a token are taken', 'use a token, or another peer');
    this.#publicPlaces--;
    client.conn.once('close', () => this.#publicPlaces++);
  }

  #visitOf({ request }: Socket['conn']): Visit {
    const visit = this.#byFirstRequest.get(request);
    if (visit) return visit;
    throw new RumeurError('INTERNAL', 'a connection has come past the usher');
  }
}
