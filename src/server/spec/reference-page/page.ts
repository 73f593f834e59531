import { hash } from 'node:crypto';
import { VERSION } from '../../../runtime/version.js';
import type { BucketOf } from '../examples.js';
import { formatConnectCall } from './connect-call.js';
import { type Detail, type Door, entriesOf, type Entry } from './entries.js';
import { Html, markup, prose } from './html.js';
import { COPY, STYLE } from './style.js';

/** The page runs our one script, and asks nobody for anything. */
export const POLICY = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash('sha256', COPY, 'base64')}'`;

/** The parts of the page, by the tags of what is in them. */
const PARTS = { read: 'Reading', write: 'Writing', admin: 'The cluster', monitor: 'Health' };

/** The reference of a peer for people: one page, with nothing from elsewhere. @param name what people call the peer */
export function docsPage(name: string, url: string, bucketOf: BucketOf): string {
  const entries = entriesOf(url, bucketOf);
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
  ${parts.map(({ title, own }) => markup`<b>${title}</b>${own.map(linkTo)}`)}
</nav>
<main id="top">
  <h1>${name}</h1>
  <p>What this peer does for programs, over HTTP and as Socket.IO events. The same for machines:
    <a href="openapi.json">OpenAPI</a>, <a href="asyncapi.json">AsyncAPI</a>.</p>
  <p class="soft">Errors over HTTP are <code>{ error, code, hint? }</code>, with a fitting status. Events go to
    <code>${formatConnectCall(url)}</code>, and are answered with <code>{ ok: true, value }</code> or
    <code>{ ok: false, error: { code, message, hint? } }</code>.</p>
  ${parts.map(({ title, own }) => markup`<h2>${title}</h2>${own.map(sectionOf)}`)}
</main>
<script>${new Html(COPY)}</script>
`.text;
}

const linkTo = ({ name }: Entry): Html => markup`<a href="#${name}">${name}</a>`;

const sectionOf = ({ name, about, note, doors, details }: Entry): Html => markup`
  <section id="${name}">
    <div>
      <h3><a href="#${name}">${name}</a></h3> <span class="soft">${prose(about)}</span>
      <dl>${doors.map(formsOf)}</dl>
      <p class="soft">${prose(note)}</p>
      <table>${details.map(rowOf)}</table>
    </div>
    <div>${doors.map(({ example }) => markup`<div class="example"><pre><code>${example}</code></pre></div>`)}</div>
  </section>`;

const formsOf = ({ name, form, answer }: Door): Html => markup`
  <dt>${name}</dt><dd><code><b>${form}</b></code><br><code class="soft">${answer}</code></dd>`;

const rowOf = ({ name, text, door }: Detail): Html => markup`
  <tr><td><code>${name}</code></td><td>${prose(text)}</td><td class="soft">${door ?? ''}</td></tr>`;
