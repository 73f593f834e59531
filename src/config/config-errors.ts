import { closest, distance } from 'fastest-levenshtein';
import * as z from 'zod';
import { hideCredentials } from '../model/base/addresses.ts';
import { RumeurError } from '../model/base/errors.ts';
import { COPY_HINT } from '../model/copy-answers.ts';

/** One invalid field: its path, and a message that says what was found and what was expected. */
export interface ConfigProblem {
  readonly path: readonly PropertyKey[];
  readonly text: string;
  /** How to fix the problem. Set only if correcting the field is not enough. */
  readonly hint?: string;
}

/** Formats a path such as `gossip.antiEntropyMs[1]`. The root of the config is the empty string. */
function formatPath(path: readonly PropertyKey[]): string {
  return path
    .map((step) => {
      if (typeof step === 'number') return `[${step}]`;
      const name = String(step);
      const isPlainName = /^[\w$-]+$/.test(name);
      return isPlainName ? `.${name}` : `[${JSON.stringify(name)}]`;
    })
    .join('')
    .replace(/^\./, '');
}

/** Marks a custom issue whose message already says what was found and what was expected. */
export const WHOLE_SENTENCE = 'wholeSentence';

const PORT_HINT =
  'set a port, such as 3001, at which other peers and the command line find this peer after each restart';

const MAX_SHOWN_CHARS = 60;

/** Formats a value as it appears in the file, without the credentials of a URL, and truncated if it is long. */
export function formatValue(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (typeof value === 'number' || typeof value === 'bigint') return String(value);
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  let fields = 0;
  const text = JSON.stringify(value, (_name, field: unknown) => {
    // Each field takes a character, so later ones are not shown. Deep nesting would overflow the stack.
    fields++;
    if (fields > MAX_SHOWN_CHARS + 1) return null;
    return typeof field === 'string' ? hideCredentials(field) : field;
  });
  return text.length <= MAX_SHOWN_CHARS ? text : `${text.slice(0, MAX_SHOWN_CHARS)}...`;
}

/** Converts Zod issues to problems. @param schema supplies the valid field names for suggestions */
export function toProblems(issues: readonly z.core.$ZodIssue[], schema: z.ZodType): ConfigProblem[] {
  let json: JsonSchema | undefined;
  return issues.flatMap((issue): ConfigProblem[] => {
    if (issue.code === 'unrecognized_keys') {
      json ??= z.toJSONSchema(schema, { io: 'input' });
      const fieldNames = listFieldNames(json, issue.path);
      return issue.keys.map((name) => ({
        path: [...issue.path, name],
        text: describeUnknownField(name, fieldNames),
      }));
    }
    if (issue.code === 'invalid_key') {
      const expected = issue.issues.map(({ message }) => message).join('; ');
      return [{ path: issue.path, text: `found the name ${formatValue(issue.input)}, expected ${expected}` }];
    }
    if (issue.code === 'custom' && issue.params?.[WHOLE_SENTENCE] === true) {
      return [{ path: issue.path, text: issue.message }];
    }
    // The definition of a connector may contain a password.
    if (issue.path[0] === 'connectors') return [{ path: issue.path, text: `expected ${issue.message}` }];
    const found = issue.input === undefined ? 'missing' : `found ${formatValue(issue.input)}`;
    const problem = { path: issue.path, text: `${found}, expected ${issue.message}` };
    if (issue.path[0] === 'port' && issue.input === undefined) return [{ ...problem, hint: PORT_HINT }];
    return [issue.path[0] === 'ifCopied' ? { ...problem, hint: COPY_HINT } : problem];
  });
}

type JsonSchema = z.core.JSONSchema.BaseSchema;

/** Returns the object schema of a field. For a union, returns the alternative that is an object. */
export const findSection = (schema: JsonSchema): JsonSchema | undefined =>
  [schema, ...(schema.anyOf ?? [])].find(({ properties }) => properties);

function listFieldNames(schema: JsonSchema, path: readonly PropertyKey[]): string[] {
  // JSON Schema allows `true` or `false` in place of a schema. Neither has fields.
  let node: JsonSchema | boolean | undefined = schema;
  for (const step of path) {
    if (typeof node !== 'object') return [];
    const properties: Record<string, JsonSchema | boolean> = node.properties ?? {};
    node = properties[String(step)] ?? node.additionalProperties;
    if (typeof node === 'object') node = findSection(node) ?? node;
  }
  return typeof node === 'object' ? Object.keys(node.properties ?? {}) : [];
}

/** A longer name may have more typos and still get a suggestion. */
const CHARS_PER_TYPO = 3;

function describeUnknownField(name: string, fieldNames: readonly string[]): string {
  if (fieldNames.length === 0) return 'unknown field';
  const nearest = closest(name.toLowerCase(), fieldNames);
  const maxEdits = Math.max(2, Math.floor(name.length / CHARS_PER_TYPO));
  const edits = distance(name.toLowerCase(), nearest.toLowerCase());
  return edits <= maxEdits
    ? `unknown field; did you mean ${nearest}?`
    : `unknown field; valid fields: ${fieldNames.join(', ')}`;
}

/** A data file in place of the config has thousands of problems, most with the same text. */
const MAX_SHOWN_PROBLEMS = 50;
const MAX_SHOWN_ALIKE = 10;
const HINT = 'docs/reference/config.md lists every field';

/**
 * Combines all problems into one error. If there are several problems, each gets its own line.
 * @param source the name of the file, or a description of where the config came from
 */
export function configError(source: string, problems: readonly ConfigProblem[]): RumeurError {
  const groups = Map.groupBy(problems, ({ text }) => text);
  const samples = new Set(groups.values().flatMap((group) => group.slice(0, MAX_SHOWN_ALIKE)));
  const shown = problems.filter((problem) => samples.has(problem)).slice(0, MAX_SHOWN_PROBLEMS);
  const lines = shown.map(({ path, text }) => (path.length === 0 ? text : `${formatPath(path)}: ${text}`));
  if (problems.length !== 1) lines.unshift(`${problems.length} problems`);
  if (problems.length > shown.length) lines.push(`and ${problems.length - shown.length} more`);
  const summary = lines.join('\n  ');
  const hint = problems.find((problem) => problem.hint !== undefined)?.hint ?? HINT;
  return new RumeurError('CONFIG_INVALID', `${source}: ${summary}`, { hint });
}
