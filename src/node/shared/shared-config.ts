/** Decides which configs several processes can share, and whether two processes have the same one. */
import { configError } from '../../config/config-errors.ts';
import { type ConfigInput, parseConfig, toConfigInput } from '../../config/config.ts';
import { addPortDefault } from '../../config/load-config.ts';
import { isSink } from '../../contract/connectors/definition.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { isRecord } from '../../model/base/is-json.ts';
import { hashText } from '../../model/idempotency-record-keys.ts';
import { type EmbeddedConfig, loadEmbeddedConfig } from '../embedded-config.ts';

/** A hash of each field of a config, by its dotted path. The values themselves may be secret. */
export type ConfigDigest = Readonly<Record<string, string>>;

/** @throws RumeurError `CONFIG_INVALID` */
export async function loadSharedConfig(input: string | ConfigInput): Promise<EmbeddedConfig> {
  const source = typeof input === 'string' ? input : 'the config';
  if ('server' in (Object(input) as object)) {
    const text = 'not allowed with openShared, because only one of the processes runs the peer';
    throw configError(source, [{ path: ['server'], text, hint: 'give the peer a "port" of its own' }]);
  }
  const config = await loadEmbeddedConfig(input, addSharedDefaults);
  if (config.storage === 'memory') {
    const text = 'openShared needs "disk", because each takeover would lose the data in memory';
    const hint = 'set "dataDir", and omit "storage". For faster writes, set "durability" to "buffered"';
    throw configError(source, [{ path: ['storage'], text, hint }]);
  }
  return config;
}

/** Sets `storage` explicitly, so that a temporary peer also keeps its data in `.rumeur/peer`. */
function addSharedDefaults(input: unknown): unknown {
  if (!isRecord(input)) return input;
  const { storage = 'disk' } = input;
  return addPortDefault({ ...input, storage });
}

/** Omits the default values, so that a release with new defaults can replace the processes one by one. */
export function digestConfig(config: EmbeddedConfig): ConfigDigest {
  const defaultConfig = parseConfig({ port: 0 });
  const defaults = new Map(listFields(defaultConfig));
  // Two paths can lead to one data directory. A rolling restart must be able to remove `ifCopied`.
  const comparable = {
    ...toConfigInput(config),
    $schema: undefined,
    dataDir: undefined,
    configFile: undefined,
    ifCopied: undefined,
    // It is not a field that a user could correct.
    isDialOnly: undefined,
    peers: config.peers.toSorted(),
  };
  const changed = listFields(comparable).filter(([path, hash]) => defaults.get(path) !== hash);
  return Object.fromEntries(changed);
}

function listFields(value: unknown, path: readonly string[] = []): [path: string, hash: string][] {
  if (value === undefined) return [];
  const dottedPath = path.join('.');
  // A connector's transform or sink may be code, whose text and state differ between processes.
  if (typeof value === 'function' || isSink(value)) return [[dottedPath, 'code']];
  const isLeaf = typeof value !== 'object' || value === null || Array.isArray(value);
  if (isLeaf) {
    const hash = hashText(JSON.stringify(value));
    return [[dottedPath, hash]];
  }
  return Object.entries(value).flatMap(([name, field]) => listFields(field, [...path, name]));
}

/** Returns `CONFIG_INVALID` if the configs differ. @param pid the process that has the config `running` */
export function findMismatch(own: ConfigDigest, running: ConfigDigest, pid: number): RumeurError | undefined {
  const paths = Object.keys({ ...own, ...running });
  const fields = paths.filter((path) => own[path] !== running[path]).sort();
  if (fields.length === 0) return undefined;
  return new RumeurError(
    'CONFIG_INVALID',
    `process ${pid} shares this data directory with a config that differs in ${fields.join(', ')}`,
    {
      hint: 'give all processes the same config. To change it, stop them all, and then start them: pm2 stop <app> && pm2 start <app>',
      details: { fields, pid },
    },
  );
}
