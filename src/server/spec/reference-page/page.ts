import { hash } from 'node:crypto';
import { VERSION } from '../../../model/base/package-version.js';
import { type ExampleBucket, formatConnectCall } from '../examples.js';
import { type Detail, type CallForm, buildEntries, type DocsEntry } from './entries.js';
import { COPY, STYLE } from './style.js';

/** The page runs our one script, and asks nobody for anything. */
export const POLICY = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash('sha256', COPY, 'base64')}'`;

/** The parts of the page, by the tags of what is in them. */
const PARTS = { read: 'Reading', write: 'Writing', admin: 'The cluster', monitor: 'Health' };

/** The reference of a peer for people: one page, with nothing from elsewhere. @param name what people call the peer */
export function renderDocsPage(name: string, url: string, exampleBucket: ExampleBucket): string {
  const entries = buildEntries(url, exampleBucket);
  const parts = Object.entries(PARTS).map(([tag, title]) => ({
    title,
    own: entries.filter((entry) => entry.tag === tag),
  }));
  return markup`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${name} - Rumeur</title>
<style>${new Html(STYLE)}</style>
<nav>
  <a href="#top">Rumeur ${VERSION}</a>
  ${parts.map(({ title, own }) => markup`<b>${title}</b>${own.map(renderLink)}`)}
</nav>
<main id="top">
  <h1>${name}</h1>
  <p>What this peer does for programs, over HTTP and as Socket.IO events. The same for machines:
    <a href="openapi.json">OpenAPI</a>, <a href="asyncapi.json">AsyncAPI</a>.</p>
  <p class="soft">Errors over HTTP are <code>{ error, code, hint? }</code>, with a fitting status. Events go to
    <code>${formatConnectCall(url)}</code>, and are answered with <code>{ ok: true, value }</code> or
    <code>{ ok: false, error: { code, message, hint? } }</code>.</p>
  ${parts.map(({ title, own }) => markup`<h2>${title}</h2>${own.map(renderSection)}`)}
</main>
<script>${new Html(COPY)}</script>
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
    <div>${forms.map(({ example }) => markup`<div class="example"><pre><code>${example}</code></pre></div>`)}</div>
  </section>`;

const renderForm = ({ name, form, answer }: CallForm): Html => markup`
  <dt>${name}</dt><dd><code><b>${form}</b></code><br><code class="soft">${answer}</code></dd>`;

const renderDetail = ({ name, text, transport }: Detail): Html => markup`
  <tr><td><code>${name}</code></td><td>${prose(text)}</td><td class="soft">${transport ?? ''}</td></tr>`;

/** Markup that needs no escaping any more. */
export class Html {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

type Part = string | Html | readonly Html[];

/** Markup in which everything that is put into it is escaped, unless it is markup itself. */
export const markup = (texts: TemplateStringsArray, ...parts: readonly Part[]): Html =>
  new Html(String.raw({ raw: texts }, ...parts.map(toMarkup)));

const toMarkup = (part: Part): string => {
  if (typeof part === 'string') return escape(part);
  return part instanceof Html ? part.text : part.map(({ text }) => text).join('');
};

const escape = (text: string): string =>
  text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);

/** A sentence in which code stands between backticks. */
export const prose = (text: string): Html => new Html(escape(text).replace(/`([^`]+)`/g, '<code>$1</code>'));
