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
  { readonly kind: 'job done' } | { readonly kind: 'lost locks' | 'failed calls'; readonly detail: string };

/** The Socket.IO events that a user receives. */
export interface UserEvents {
  hello: (appName: string) => void;
  news: (id: number) => void;
  /** The server may have missed broadcasts. */
  reload: () => void;
}
