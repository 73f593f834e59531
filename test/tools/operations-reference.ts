/* Renders the operations of docs/reference/http.md from the entries of the peer's own page `/docs`. */
import {
  buildEntries,
  type CallForm,
  type Detail,
  type DocsEntry,
} from '../../src/server/spec/reference-page/entries.ts';
import { code, escapeProse, toSentence } from './markdown-builders.ts';

const entries = buildEntries('http://localhost:3001', String);

/** The fields that the page describes once for the responses of all routes. */
const ENVELOPE = ['success', 'leaderId'];
/** Captures the body in the `curl` command of a route. */
const BODY_EXAMPLE = / -d '(.*)'$/;

/** Matches the shape of an optional field, which only the shorter of two shapes shows. */
const NESTED_SHAPE = /(?<=\?): \[\{[^}]*\}\]/g;

/** The options that the reference of the library describes, with the same name and meaning. */
const LIBRARY_OPTIONS = new Set([
  ...['acks', 'all', 'clamp', 'consistency', 'context', 'dryRun', 'expiresAt', 'from', 'idempotencyKey'],
  ...['ifVersion', 'max', 'min', 'prefix', 'reverse', 'since', 'tag', 'to', 'ttlMs'],
]);

const toId = ({ name, text }: Detail): string => `${name} ${text}`;

/** Each parameter, with the names of the operations that take it. */
const parameters = new Map<string, { detail: Detail; users: string[] }>();
for (const { name, details } of entries) {
  for (const detail of details) {
    const parameter = parameters.get(toId(detail)) ?? { detail, users: [] };
    parameter.users.push(name);
    parameters.set(toId(detail), parameter);
  }
}

const isShared = (detail: Detail): boolean => (parameters.get(toId(detail))?.users.length ?? 0) > 1;

const renderParameter = ({ name, text }: Detail, scope: string): string =>
  `- ${code(name)}${scope}: ${escapeProse(text)}`;

/** Whether the route returns the value of the event, apart from the envelope and the arguments in its path. */
function returnsSameFields(route: CallForm, event: CallForm): boolean {
  const listWords = (text: string): Set<string> => new Set(text.replaceAll(NESTED_SHAPE, '').match(/\w+/g));
  const added = listWords(route.form).union(new Set(ENVELOPE));
  const ofRoute = listWords(route.response).difference(added);
  const ofEvent = listWords(event.response).difference(added);
  // A long shape ends early, and the envelope leaves room for fewer fields.
  const isShortened = route.response.endsWith('... }');
  return ofRoute.isSubsetOf(ofEvent) && (isShortened || ofEvent.isSubsetOf(ofRoute));
}

function renderRoute(route: CallForm, event: CallForm | undefined): string {
  const parts = [code(route.form)];
  const body = BODY_EXAMPLE.exec(route.example)?.[1];
  if (body !== undefined) parts.push(`with ${code(body)}`);
  if (!event || !returnsSameFields(route, event)) {
    // A list is wrapped in an object, with the fields of its page.
    const shape = event?.response.startsWith('[{')
      ? route.response.replace(event.response, '[...]')
      : route.response;
    parts.push(`returns ${code(shape)}`);
  }
  return `- ${parts.join(' ')}`;
}

function renderOperation({ name, summary, forms, details }: DocsEntry): string {
  const event = forms.find((form) => form.name === 'event');
  const route = forms.find((form) => form.name === 'HTTP');
  const lines: string[] = [];
  if (event) lines.push(`- ${code(`${event.form}: ${event.response}`)}`);
  if (route) lines.push(renderRoute(route, event));
  // No signature names the parameters of a route without an event.
  const shared = event ? [] : details.filter(isShared).map((detail) => code(detail.name));
  if (shared.length > 0) lines.push(`- Shared parameters: ${shared.join(', ')}`);
  const own = details.filter((detail) => !isShared(detail));
  lines.push(
    ...own.map((detail) => renderParameter(detail, detail.transport === 'HTTP' ? ' over HTTP' : '')),
  );
  return [`### ${name}`, escapeProse(toSentence(summary)), lines.join('\n')].join('\n\n');
}

/** If a name has several meanings, all but the most common one list their operations. */
function renderSharedParameters(): string {
  const shared = [...parameters.values()].filter(({ detail }) => isShared(detail));
  shared.sort((a, b) => a.detail.name.localeCompare(b.detail.name, 'en') || b.users.length - a.users.length);
  const lines = shared.flatMap(({ detail, users }, index) => {
    const isMostCommon = shared[index - 1]?.detail.name !== detail.name;
    if (!isMostCommon) return renderParameter(detail, ` of ${users.map(code).join(', ')}`);
    return LIBRARY_OPTIONS.has(detail.name) ? [] : renderParameter(detail, '');
  });
  const names = [...LIBRARY_OPTIONS].map(code).join(', ');
  const intro = `These work [as in the library](library.md#options-and-results), unless they are listed below: ${names}.`;
  return `${intro}\n\n${lines.join('\n')}`;
}

/** The renderers, keyed by the name in the marker `<!-- generated: name -->`. */
export const OPERATION_SECTIONS = {
  operations: () => entries.map(renderOperation).join('\n\n'),
  parameters: renderSharedParameters,
};
