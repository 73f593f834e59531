import { resolve } from 'node:path';
import { configError } from '../config/config-errors.ts';
import type { Config, ConfigInput } from '../config/config.ts';
import { loadConfig } from '../config/load-config.ts';
import { NO_PORT_HINT } from '../model/base/addresses.ts';
import { isRecord } from '../model/base/is-json.ts';

/** The config of a peer that a program opens. */
export interface EmbeddedConfig extends Config {
  /**
   * True if the peer opens no port, because its config names neither a port nor a security mode. Any local user
   * could use such a port. The peer still dials other peers.
   */
  readonly isDialOnly?: boolean;
  /** The absolute path of the file that has set the peer's name. */
  readonly configFile?: string | undefined;
}

/**
 * Like `loadConfig`, but remembers the config's file, and whether it names a port.
 * @throws RumeurError `CONFIG_INVALID`
 */
export async function loadEmbeddedConfig(
  input: string | ConfigInput,
  addDefaults: (fields: unknown) => unknown,
): Promise<EmbeddedConfig> {
  rejectMissingAddress(input);
  let writtenFields: unknown;
  const config = await loadConfig(input, undefined, undefined, (fields) => {
    writtenFields = fields;
    return addDefaults(fields);
  });
  const namesPort = isRecord(writtenFields) && writtenFields['port'] !== undefined;
  const configFile = typeof input === 'string' ? resolve(input) : undefined;
  return { ...config, configFile, isDialOnly: !namesPort && config.security.mode === undefined };
}

/** Explains a seed that is the `url` or the `port` of a peer without a port. */
function rejectMissingAddress(input: string | ConfigInput): void {
  const { peers } = Object(input) as ConfigInput;
  if (!Array.isArray(peers)) return;
  const index = peers.findIndex((address) => address === '' || address === 0);
  if (index < 0) return;
  const text = `found ${JSON.stringify(peers[index])}, expected the address of a peer that listens`;
  throw configError('the config', [{ path: ['peers', index], text, hint: NO_PORT_HINT }]);
}
