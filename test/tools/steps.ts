/** One instruction of a page. */
export interface Step {
  /** `interrupt`: Ctrl-C in every terminal, where the page has `<!-- Ctrl-C -->`; `<!-- Ctrl-C name -->` stops one peer. */
  readonly kind: 'command' | 'program' | 'interrupt';
  readonly line: number;
  /** One command line, or a whole program. */
  readonly text: string;
  /** What the page says it prints, in comments or in a block of text right below; `undefined` when it says nothing. */
  readonly prints: string | undefined;
}

const STEPS = /^```(sh|js)\n(.*?)^```$(?:\n\n```text\n(.*?)\n```$)?|<!-- Ctrl-C(?: (\w+))? -->/gms;

/** Everything in a page that a reader can run, in order. */
export function stepsOf(page: string): Step[] {
  return [...page.matchAll(STEPS)].flatMap((block): Step[] => {
    const [, language, code, below, peer = ''] = block;
    const line = linesOf(page.slice(0, block.index));
    if (code === undefined)
      return [{ kind: 'interrupt', line, text: `Ctrl-C ${peer}`.trim(), prints: undefined }];
    if (language === 'js') return [{ kind: 'program', line: line + 1, text: code, prints: printedBy(code) }];
    // A backslash continues a line.
    return [...code.matchAll(/(?:\\\n|.)+/g)].map(({ 0: written, index }) => {
      const [text = '', prints = below] = written.split(/ +# /);
      return { kind: 'command', line: line + linesOf(code.slice(0, index)), text, prints };
    });
  });
}

/** What a reader copies from the answer of one command into another. */
export class Clipboard {
  readonly #copied = new Map<string, string>();

  copy(command: string, printed: string): void {
    if (command.endsWith(' invite')) this.#copied.set('<invitation>', printed.trim());
    if (command.endsWith(' fingerprint')) this.#copied.set('<fingerprint>', printed.trim());
    const [, deadVoter] = /(\S+) +not linked/.exec(command.endsWith(' voters') ? printed : '') ?? [];
    if (deadVoter !== undefined) this.#copied.set('<id>', deadVoter);
  }

  pasteInto(command: string): string {
    return command.replace(/<\w+>/g, (gap) => this.#copied.get(gap) ?? gap);
  }
}

const linesOf = (text: string): number => text.split('\n').length;

/** `console.log(...); // what it prints` */
const printedBy = (code: string): string =>
  [...code.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text]) => text).join('\n');

/** Compares output with the text in a page, where `…` matches anything. */
export function isAsShown(printed: string, shown: string): boolean {
  const parts = shown.split('…').map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  return new RegExp(`^${parts.join('.*')}$`, 's').test(printed.trimEnd());
}
