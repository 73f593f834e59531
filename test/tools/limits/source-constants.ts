/* Reads the top-level constants of src from the source text, because most limits are not exported. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { ROOT } from '../markdown.ts';

interface SourceConstant {
  /** The path below src, without the extension. */
  readonly module: string;
  readonly name: string;
  readonly isExported: boolean;
  readonly expression: string;
}

const DECLARATION = /^(export )?const ([A-Z][A-Z\d_]+)(?:: \w+)? =\s([^;]+);/gm;
/** The name of a constant, optionally after the end of its module's path, as in `forwarder:MAX_BYTES`. */
const REFERENCE = /(?:[a-z][a-z/-]*:)?\b[A-Z][A-Z\d_]+\b/g;
/** A limit that depends on the heap gets its largest value. */
const UNLIMITED_HEAP = {
  processHeap: { maxBytes: Infinity },
  getHeapStatistics: () => ({ heap_size_limit: Infinity }),
};

/** Returns the text of each module of src. */
export function readSources(): Map<string, string> {
  const files = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' });
  const sources = new Map<string, string>();
  for (const file of files.filter((name) => name.endsWith('.ts'))) {
    const module = file.replaceAll('\\', '/').replace(/\.ts$/, '');
    sources.set(module, readFileSync(join(ROOT, 'src', file), 'utf8'));
  }
  return sources;
}

export class SourceConstants {
  readonly #all: SourceConstant[] = [];

  constructor(sources: ReadonlyMap<string, string>) {
    for (const [module, text] of sources) {
      for (const [, exported, name = '', expression = ''] of text.matchAll(DECLARATION)) {
        this.#all.push({ module, name, isExported: exported !== undefined, expression });
      }
    }
  }

  /** Computes an expression such as `2 * MAX_LIST`. @throws if a name is unknown or ambiguous */
  evaluate(expression: string): number {
    return Number(runInNewContext(this.#expand(expression), { ...UNLIMITED_HEAP }));
  }

  #expand(expression: string, fromModule?: string): string {
    return expression.replace(/ as const$/, '').replace(REFERENCE, (reference) => {
      const constant = this.#find(reference, fromModule);
      return `(${this.#expand(constant.expression, constant.module)})`;
    });
  }

  #find(reference: string, fromModule?: string): SourceConstant {
    const matches = this.#all.filter(
      ({ module, name }) => name === reference || `/${module}:${name}`.endsWith(`/${reference}`),
    );
    const local = matches.find(({ module }) => module === fromModule);
    if (local) return local;
    const [found, ...others] = matches.filter(({ isExported }) => isExported || fromModule === undefined);
    if (found && others.length === 0) return found;
    const modules = matches.map(({ module }) => module).join(', ');
    throw new Error(`expected one constant ${reference}, but found it in [${modules}]`);
  }
}
