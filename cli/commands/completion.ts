/**
 * Shell completion. The script that this command prints runs `rumeur complete -- <words>` at each Tab, so it
 * stays correct after an upgrade. Completion never connects to a peer.
 */
import { RootCommand } from '@bomb.sh/tab';
import { type CommandModule, getArgument, usageError } from '../command.ts';
import { print } from '../output.ts';

const SHELLS = ['bash', 'zsh', 'fish'];

/** The library's script for bash evaluates the line, so a Tab after `> file` would empty that file. */
const BASH_SCRIPT = `_rumeur() {
  local line=\${COMP_LINE:0:COMP_POINT} words candidate
  IFS=' ' read -ra words <<<"$line"
  [[ $line == *' ' ]] && words+=('')
  COMPREPLY=()
  while IFS=$'\\t' read -r candidate _; do
    [[ $candidate == :* ]] || COMPREPLY+=("$candidate")
  done < <(rumeur complete -- "\${words[@]:1}" 2>/dev/null)
}
complete -o default -F _rumeur rumeur
`;

export const command: CommandModule = {
  usage: {
    arguments: [['<shell>', 'bash, zsh or fish']],
    choices: { '<shell>': SHELLS },
    details: `Completes configs, commands, actions, options and files. Add eval "$(rumeur completion bash)" to
      ~/.bashrc, or eval "$(rumeur completion zsh)" to ~/.zshrc after compinit. For fish, see the example.
      The program rumeur must be on the PATH. In a clone, npm link puts it there.`,
    examples: ['completion bash', 'completion fish > ~/.config/fish/completions/rumeur.fish'],
  },

  async run(context) {
    const shell = getArgument(context, 0);
    if (!SHELLS.includes(shell)) {
      throw usageError('completion', `the shell must be bash, zsh or fish, got ${JSON.stringify(shell)}`);
    }
    if (shell === 'bash') await print(BASH_SCRIPT);
    else new RootCommand().setup('rumeur', 'rumeur', shell);
    return undefined;
  },
};
