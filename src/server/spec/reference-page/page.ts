import { hash } from 'node:crypto';
import { VERSION } from '../../../model/base/package-version.ts';
import { type ExampleBucket, formatConnectCall } from '../examples.ts';
import { type Detail, type CallForm, buildEntries, type DocsEntry } from './entries.ts';
import { COPY_SCRIPT, STYLE } from './style.ts';

/** The content security policy: the page runs one inline script, and loads nothing. */
export const CONTENT_SECURITY_POLICY = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash('sha256', COPY_SCRIPT, 'base64')}'`;

/** The section title for each tag. */
const SECTION_TITLES = { read: 'Reading', write: 'Writing', admin: 'The cluster', monitor: 'Health' };

/**
 * Renders the API reference as one self-contained HTML page.
 * @param name the name of the peer
 */
export function renderDocsPage(name: string, url: string, exampleBucket: ExampleBucket): string {
  const entries = buildEntries(url, exampleBucket);
  const navigation: Html[] = [];
  const sections: Html[] = [];
  for (const [tag, title] of Object.entries(SECTION_TITLES)) {
    const tagged = entries.filter((entry) => entry.tag === tag);
    navigation.push(markup`<b>${title}</b>${tagged.map(renderLink)}`);
    sections.push(markup`<h2>${title}</h2>${tagged.map(renderSection)}`);
  }
  return markup`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${name} - Rumeur</title>
<style>${new Html(STYLE)}</style>
<nav>
  <a href="#top">Rumeur ${VERSION}</a>
  ${navigation}
</nav>
<main id="top">
  <h1>${name}</h1>
  <p>The API of this peer, over HTTP and as Socket.IO events. Machine-readable versions:
    <a href="openapi.json">OpenAPI</a>, <a href="asyncapi.json">AsyncAPI</a>.</p>
  <p class="soft">Errors over HTTP are <code>{ error, code, hint? }</code>, with a matching status. Send events to
    <code>${formatConnectCall(url)}</code>. Their acks receive <code>{ ok: true, value }</code> or
    <code>{ ok: false, error: { code, message, hint? } }</code>.</p>
  ${sections}
</main>
<script>${new Html(COPY_SCRIPT)}</script>
`.text;
}

const renderLink = ({ name }: DocsEntry): Html => markup`<a href="#${name}">${name}</a>`;

const renderSection = ({ name, summary, note, forms, details }: DocsEntry): Html => markup`
  <section id="${name}">
    <div>
      <h3><a href="#${name}">${name}</a></h3> <span class="soft">${prose(summary)}</span>
      <dl>${forms.map(renderForm)}</dl>
      <p class="soft">${prose(note)}</p>
      <table>${details.map(renderDetail)}</table>
    </div>
    <div>${forms.map(renderExample)}</div>
  </section>`;

const renderExample = ({ example }: CallForm): Html =>
  markup`<div class="example"><pre><code>${example}</code></pre></div>`;

const renderForm = ({ name, form, response }: CallForm): Html => markup`
  <dt>${name}</dt><dd><code><b>${form}</b></code><br><code class="soft">${response}</code></dd>`;

const renderDetail = ({ name, text, transport }: Detail): Html => markup`
  <tr><td><code>${name}</code></td><td>${prose(text)}</td><td class="soft">${transport ?? ''}</td></tr>`;

/** HTML that is already escaped. */
class Html {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

type Part = string | Html | readonly Html[];

/** A template tag that escapes every interpolated value, unless the value is `Html`. */
function markup(texts: TemplateStringsArray, ...parts: readonly Part[]): Html {
  const escapedParts = parts.map(toMarkup);
  // `String.raw` interleaves the literal texts with the values.
  return new Html(String.raw({ raw: texts }, ...escapedParts));
}

const toMarkup = (part: Part): string => {
  if (typeof part === 'string') return escape(part);
  return part instanceof Html ? part.text : part.map(({ text }) => text).join('');
};

const escape = (text: string): string =>
  text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);

/** Escapes text, and renders the parts between backticks as code. */
const prose = (text: string): Html => new Html(escape(text).replace(/`([^`]+)`/g, '<code>$1</code>'));
