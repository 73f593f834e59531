import type { Config } from '../peer/config/config.js';
import type { Place } from '../peer/place.js';
import type { Seals } from '../peer/transport/seals.js';
import type { Surroundings } from '../peer/trust/credentials.js';
import { Keyring } from '../peer/trust/keyring.js';
import { Porch } from '../peer/trust/porch.js';
import { Admissions } from './admissions.js';
import { Perimeter } from '../peer/trust/perimeter.js';
import { Audit } from './access/audit.js';
import { EventsUsher } from './access/events-usher.js';
import { HttpReception } from './access/http-reception.js';
import { Tokens } from './access/tokens.js';
import { Warden } from './access/warden.js';
import type { TableRegistry } from '../data/base/table-registry.js';

/** What only a closed peer has. Others do not load it. */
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
