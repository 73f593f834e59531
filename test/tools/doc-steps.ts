/** One runnable instruction in a documentation page. */
export interface DocStep {
  /**
   * An `interrupt` step comes from an HTML comment in the page. `<!-- Ctrl-C -->` stops all peers, and `<!--
   * Ctrl-C name -->` stops only the named peer.
   */
  readonly kind: 'command' | 'program' | 'interrupt';
  readonly line: number;
  /** One command line, or a whole program. */
  readonly text: string;
  /**
   * The expected output, taken from code comments or from a text block or a sentence directly below the
   * code. It is `undefined` if the page shows no output.
   */
  readonly prints: string | undefined;
}

/** A shell or JavaScript block. The groups are its language, its code, and any text block directly below. */
const CODE_BLOCK = /^```(sh|js)\n(.*?)^```$(?:\n\n```text\n(.*?)\n```$)?/;
/** A shorter form of the text block, such as "This prints `OK` and `42`." Each code span is one line. */
const OUTPUT_SENTENCE = /(?:\n\nThis prints ((?:`[^`]*`|[^.`])*))?/;
/** The group is the optional name of a peer. */
const INTERRUPT = /<!-- Ctrl-C(?: (\w+))? -->/;
const STEPS = new RegExp(`${CODE_BLOCK.source}${OUTPUT_SENTENCE.source}|${INTERRUPT.source}`, 'gms');
const COMMENT = / +# /;

/** Returns the runnable instructions of a page, in order. */
export function parseSteps(page: string): DocStep[] {
  return [...page.matchAll(STEPS)].flatMap((block): DocStep[] => {
    const [, language, code, textBlock, sentence, peer = ''] = block;
    const line = countLines(page.slice(0, block.index));
    if (code === undefined) {
      return [{ kind: 'interrupt', line, text: `Ctrl-C ${peer}`.trim(), prints: undefined }];
    }
    if (language === 'js') {
      return [{ kind: 'program', line: line + 1, text: code, prints: extractExpectedOutput(code) }];
    }
    // Split the block into commands. A trailing backslash continues a command on the next line.
    const commands = [...code.matchAll(/(?:\\\n|.)+/g)];
    const spans = sentence?.match(/`[^`]*`/g)?.map((span) => span.slice(1, -1));
    const uncommented = commands.filter(([text]) => !COMMENT.test(text));
    const outputs = splitOutput(textBlock ?? spans?.join('\n'), uncommented.length);
    return commands.map((command) => {
      const [text = '', comment] = command[0].split(COMMENT);
      const prints = comment ?? outputs[uncommented.indexOf(command)];
      return { kind: 'command', line: line + countLines(code.slice(0, command.index)), text, prints };
    });
  });
}

/** A single command prints the whole output. Several commands print one line each. */
function splitOutput(output: string | undefined, commandCount: number): string[] {
  if (output === undefined) return [];
  if (commandCount === 1) return [output];
  const lines = output.split('\n');
  if (lines.length === commandCount) return lines;
  throw new Error(`expected one line of output for each of ${commandCount} commands, but got:\n${output}`);
}

/**
 * Holds the values that a reader of the documentation would copy from one command's output into a later
 * command.
 */
export class Clipboard {
  readonly #copied = new Map<string, string>();
  #invitation = '';

  copy(command: string, printed: string): void {
    if (/ invite( --.*)?$/.test(command)) this.#invitation = printed.trim();
    if (command.endsWith(' invite list')) this.#copied.set('<id>', /^[\da-f]{8}/m.exec(printed)?.[0] ?? '');
    if (/ fingerprint( --cluster)?$/.test(command)) this.#copied.set('<fingerprint>', printed.trim());
  }

  pasteInto(command: string): string {
    // `join` asks for the invitation. As a builtin of the shell, `echo` shows it in no process list.
    if (command.endsWith(' join')) return `echo '${this.#invitation}' | ${command}`;
    return command.replace(/<\w+>/g, (gap) => this.#copied.get(gap) ?? gap);
  }
}

const countLines = (text: string): number => text.split('\n').length;

/** Extracts the expected output from lines of the form `console.log(...); // output`. */
const extractExpectedOutput = (code: string): string =>
  [...code.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text]) => text).join('\n');

/**
 * Returns whether the actual output matches the output shown in a page. A `…` in the page matches any text.
 */
export function matchesDocumentedOutput(printed: string, shown: string): boolean {
  const parts = shown.split('…').map((part) => RegExp.escape(part));
  return new RegExp(`^${parts.join('.*')}$`, 's').test(printed.trimEnd());
}
