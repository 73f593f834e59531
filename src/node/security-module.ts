import type { Config } from '../config/config.js';
import type { Place } from '../net/advertised-address.js';
import type { Seals } from '../net/secure-channel-provider.js';
import type { Surroundings } from '../security/credentials.js';
import { Keyring } from '../security/keyring.js';
import { Porch } from '../security/peer-authenticator.js';
import { Admissions } from '../services/cluster/admissions.js';
import { Perimeter } from '../security/secure-listener.js';
import { Audit } from '../services/auth/audit.js';
import { EventsUsher } from '../server/socketio/auth-middleware.js';
import { HttpReception } from '../server/http/auth/auth-plugin.js';
import { Tokens } from '../services/auth/tokens.js';
import { Warden } from '../services/auth/authenticator.js';
import type { TableRegistry } from '../model/base/table-registry.js';

/** What only a secure peer has. Others do not load it. */
export interface Enclosure {
  readonly keyring: Keyring;
  readonly perimeter: Perimeter;
  readonly seals: Seals;
  readonly admissions: Admissions;
  readonly tokens: Tokens;
  readonly reception: HttpReception;
  readonly usher: EventsUsher;
  registerTables(tables: TableRegistry): void;
  close(): Promise<void>;
}

/** @throws RumeurError `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED` */
export async function openEnclosure(config: Config, place: Place, around: Surroundings): Promise<Enclosure> {
  const audit = new Audit(config, around);
  const keyring = await Keyring.open(config, {
    ...around,
    onNote: (note) => {
      audit.noted(note);
      around.onNote(note);
    },
  });
  const perimeter = new Perimeter(config, keyring.credentials);
  const porch = new Porch(keyring, perimeter, () =>
    place.told === null && place.port > 0 ? place.port : undefined,
  );
  const warden = new Warden(keyring, perimeter, audit);
  return {
    keyring,
    perimeter,
    seals: porch,
    admissions: new Admissions(keyring, place, porch),
    tokens: new Tokens(keyring),
    reception: new HttpReception(warden),
    usher: new EventsUsher(warden, config.limits.clients),
    registerTables: (tables) => {
      warden.logins.registerTables(tables);
      perimeter.manners.registerTables(tables);
    },
    close: async () => {
      warden.close();
      await Promise.all([keyring.close(), audit.close()]);
    },
  };
}
