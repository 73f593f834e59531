/** What the test and the processes of its application exchange. */

export type DatabaseSettings =
  | { readonly kind: 'embedded' | 'shared'; readonly configFile: string }
  | {
      readonly kind: 'direct';
      readonly endpoints: string[];
      readonly token: string;
      readonly fingerprint: string;
    }
  | { readonly kind: 'proxied'; readonly url: string; readonly token: string; readonly ca: string };

/** The argument of a process, as JSON. */
export interface AppSettings {
  readonly name: string;
  readonly port: number;
  readonly checkout: string;
  readonly jobMs: number;
  readonly database: DatabaseSettings;
}

/** A process sends these over its IPC channel. */
export type AppEvent =
  | { readonly kind: 'job done' }
  | { readonly kind: 'failure'; readonly code: string; readonly detail: string };

/** The Socket.IO events that a user receives. */
export interface UserEvents {
  hello: (appName: string) => void;
  news: (id: number) => void;
  /** The server may have missed broadcasts. */
  reload: () => void;
}

/** The data of a web session. It is empty after a logout. */
export interface Cart {
  user?: string | undefined;
  items?: number[] | undefined;
}

/** Names the process that has sent a response. */
export const APP_HEADER = 'x-app';
/** The rate limit of `/coupon`. Its window outlasts a run. */
export const COUPON_LIMIT = { limit: 5, windowMs: 3_600_000 };
const MAX_ITEMS = 20;

/** Adding an item twice changes nothing, because nginx and the users repeat requests. */
export const addItem = (items: readonly number[], item: number): number[] =>
  [...new Set([...items, item])].slice(-MAX_ITEMS);
