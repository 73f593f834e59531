import type { Components } from '../components.js';

/** JSON Schema, as far as the shape of a value is in it. */
interface Shaped {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly Shaped[];
  readonly items?: Shaped;
  readonly properties?: Readonly<Record<string, Shaped>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Shaped | false;
}

/** Members that are named; of a larger object the first ones. */
const MOST = 8;
/** An object of so few members shows what is in them. */
const FEW = 3;

/** The shape of a value in a few words: `[{ key, value, version, timestamp, expiresAt? }]`. */
export function shapeOf(schema: Shaped, components: Components): string {
  const { $ref, type, anyOf, items, properties, required = [], additionalProperties } = schema;
  const of = (inner: Shaped): string => shapeOf(inner, components);
  if ($ref !== undefined) return of(components[$ref.split('/').at(-1) ?? ''] ?? {});
  if (anyOf) return anyOf.map(of).join(' or ');
  if (items) return `[${of(items)}]`;
  if (additionalProperties && !properties) return `{ name: ${of(additionalProperties)} }`;
  if (!properties) return type === undefined ? 'any JSON' : [type].flat().join(' or ');
  const members = Object.entries(properties);
  const shown = members.slice(0, MOST).map(([name, inner]) => {
    const word = required.includes(name) ? name : `${name}?`;
    const shape = members.length <= FEW ? of(inner) : '';
    return /^[[{]/.test(shape) ? `${word}: ${shape}` : word;
  });
  return `{ ${[...shown, ...(members.length > MOST ? ['...'] : [])].join(', ')} }`;
}
