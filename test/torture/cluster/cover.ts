/** Runs the themes side by side. Each needs a process of its own, because its routes apply to the whole process. */
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { RunSummary } from './report.ts';
import { THEME_NAMES, type ThemeName } from './themes.ts';

/** The peers of one theme keep this many cores busy. With fewer, lag would interrupt steps and excuse timeouts. */
const CORES_PER_THEME = 2;

async function runTheme(name: ThemeName): Promise<RunSummary> {
  const args = [
    join(import.meta.dirname, 'main.ts'),
    '--theme',
    name,
    '--allow-slow',
    '--no-shorten',
    '--json',
  ];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  process.once('exit', () => child.kill());
  try {
    return (await json(child.stdout)) as RunSummary;
  } catch (cause) {
    throw new Error(`the theme ${name} has crashed`, { cause });
  }
}

export async function runAllThemes(): Promise<RunSummary[]> {
  const waiting = THEME_NAMES.values();
  const summaries: RunSummary[] = [];
  async function runWaiting(): Promise<void> {
    for (const name of waiting) summaries.push(await runTheme(name));
  }
  const length = Math.ceil(availableParallelism() / CORES_PER_THEME);
  await Promise.all(Array.from({ length }, runWaiting));
  return summaries;
}
