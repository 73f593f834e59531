/* Derives docs/config.schema.json and the type `ConfigInput` from the descriptions in the config schema. */
import { join } from 'node:path';
import * as z from 'zod';
import { configSchema } from '../../src/config/schema.ts';
import { connectorDefinition } from '../../src/contract/connectors/definition.ts';

/** A node of the JSON schema. */
export interface Field {
  readonly description?: string;
  readonly default?: unknown;
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly anyOf?: readonly Field[];
  readonly oneOf?: readonly Field[];
  readonly items?: Field | false;
  readonly prefixItems?: readonly Field[];
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Field>>;
  readonly additionalProperties?: Field | false;
}

/** Returns the JSON schema of config files. It includes the fields of a connector, which a peer loads on demand. */
export function buildJsonSchema(): Field {
  const { description = '' } = configSchema.shape.connectors.unwrap();
  const connectors = z.record(z.string(), connectorDefinition).describe(description).optional();
  const schema = configSchema.extend({ connectors }).describe(configSchema.description ?? '');
  return { ...z.toJSONSchema(schema, { io: 'input' }) } as Field;
}

/** Lists the fields of an object, of each alternative of a union, and of the items of a list or a record. */
export function listChildren(field: Field): [name: string, field: Field][] {
  const { properties = {}, anyOf = [], oneOf = [], items, additionalProperties } = field;
  const inner = [...anyOf, ...oneOf, items, additionalProperties];
  return [...Object.entries(properties), ...inner.flatMap((node) => (node ? listChildren(node) : []))];
}

const toLiteral = (value: unknown): string => JSON.stringify(value);

function renderType(field: Field): string {
  const { type = 'unknown', items, prefixItems, properties, additionalProperties } = field;
  const alternatives = field.anyOf ?? field.oneOf;
  if (alternatives) return alternatives.map(renderType).join(' | ');
  if (field.enum) return field.enum.map(toLiteral).join(' | ');
  if (field.const !== undefined) return toLiteral(field.const);
  if (prefixItems) return `readonly [${prefixItems.map(renderType).join(', ')}]`;
  if (items) return `readonly (${renderType(items)})[]`;
  if (properties) return renderObject(field);
  if (additionalProperties) return `Readonly<Record<string, ${renderType(additionalProperties)}>>`;
  return type === 'integer' ? 'number' : type;
}

function renderObject({ properties = {}, required = [] }: Field): string {
  const members = Object.entries(properties).map(([name, field]) => {
    const type = renderType(field);
    const member = required.includes(name) ? `${name}: ${type}` : `${name}?: ${type} | undefined`;
    return `${renderComment(field)}readonly ${member};`;
  });
  return `{\n${members.join('\n')}\n}`;
}

function renderComment({ description, default: fallback, type }: Field): string {
  if (description === undefined) return '';
  const showsDefault = fallback !== undefined && type !== 'object';
  const text = showsDefault ? `${description} Default: \`${toLiteral(fallback)}\`.` : description;
  // An editor reads the text as Markdown, and would hide a placeholder such as <name>.
  const escaped = text.replace(/`[^`]*`|</g, (match) => (match === '<' ? '\\<' : match));
  return `/** ${escaped} */\n`;
}

export const CONFIG_INPUT_FILE = join('src', 'config', 'config-input.ts');

/** Returns the source of `ConfigInput`, unformatted. A type that Zod infers would have no hover texts. */
export function renderConfigInput(): string {
  // Only the command line requires a port.
  const fields = renderObject({ ...buildJsonSchema(), required: [] });
  return [
    '// Generated from the descriptions in schema.ts. To update it: npm run generate -- config-schema',
    '',
    '/** The config as written in a file or passed to `Peer.open`. */',
    `export interface ConfigInput ${fields}`,
  ].join('\n');
}
