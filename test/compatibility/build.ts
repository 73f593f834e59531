/** A built checkout of Rumeur, which a test uses as an installed package. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Client from '../../src/client/connect-node.ts';
import type * as Library from '../../src/index.ts';
import type * as ExpressSession from '../../src/integrations/express-session.ts';
import type * as FastifyRateLimit from '../../src/integrations/fastify-rate-limit.ts';
import type * as FastifySession from '../../src/integrations/fastify-session.ts';
import type * as Keyv from '../../src/integrations/keyv.ts';
import type * as Level from '../../src/integrations/level.ts';
import type * as Next from '../../src/integrations/next/index.ts';
import type * as RateLimit from '../../src/integrations/rate-limit.ts';
import type * as Unstorage from '../../src/integrations/unstorage.ts';
import type * as Local from '../../src/local/index.ts';
import type * as Tls from '../../src/tls.ts';
import { REPOSITORY } from './golden-files.ts';

interface Entries {
  index: typeof Library;
  'client-node': typeof Client;
  'express-session': typeof ExpressSession;
  'fastify-rate-limit': typeof FastifyRateLimit;
  'fastify-session': typeof FastifySession;
  keyv: typeof Keyv;
  level: typeof Level;
  local: typeof Local;
  next: typeof Next;
  'rate-limit': typeof RateLimit;
  tls: typeof Tls;
  unstorage: typeof Unstorage;
}

export class Build {
  readonly folder: string;
  readonly cli: string;

  constructor(folder: string) {
    this.folder = folder;
    this.cli = join(folder, 'cli.js');
  }

  locate(entry: keyof Entries): string {
    return pathToFileURL(join(this.folder, 'dist/lib', `${entry}.js`)).href;
  }

  load<Entry extends keyof Entries>(entry: Entry): Promise<Entries[Entry]> {
    return import(this.locate(entry)) as Promise<Entries[Entry]>;
  }
}

export const CURRENT_BUILD = new Build(REPOSITORY);
