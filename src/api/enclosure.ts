import type { Config } from '../peer/config/config.js';
import type { Place } from '../peer/place.js';
import type { Seals } from '../peer/transport/seals.js';
import type { Surroundings } from '../peer/trust/credentials.js';
import { Keyring } from '../peer/trust/keyring.js';
import { Porch } from '../peer/trust/porch.js';
import { Admissions } from './admissions.js';
import { Perimeter } from '../peer/trust/perimeter.js';

/** What only a closed peer has. Others do not load it. */
export interface Enclosure {
  readonly keyring: Keyring;
  readonly perimeter: Perimeter;
  readonly seals: Seals;
  readonly admissions: Admissions;
  close(): Promise<void>;
}

/** @throws RumeurError `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED` */
export async function openEnclosure(config: Config, place: Place, around: Surroundings): Promise<Enclosure> {
  const keyring = await Keyring.open(config, around);
  const perimeter = new Perimeter(config, keyring.credentials);
  return {
    keyring,
    perimeter,
    seals: new Porch(keyring, perimeter, () =>
      place.told === null && place.port > 0 ? place.port : undefined,
    ),
    admissions: new Admissions(keyring, place),
    close: () => keyring.close(),
  };
}
