/**
 * Tests the scripts of `skein completion` in real shells. skein is not on their PATH, so a completion cannot wait for a cluster.
 */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the strings are shell scripts
import { execFileSync, spawnSync } from 'node:child_process'
import t from 'tap'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const expectedCompletions = {
  'skein ser': ['server', 'service'],
  'skein node dr': ['drain'],
  'skein --context node service sc': ['scale'],
  'skein service list --all': ['--all-namespaces'],
  'skein service logs web --fol': ['--follow'],
  'skein node ls --format js': ['json', 'jsonl'],
  'skein invite ': ['manager', 'worker'],
  'skein server found': [],
  'skein task exec web -- ls --for': [],
}

/**
 * For each shell, a script that prints the completions of $LINE. zsh has `compadd` only inside its line editor, so it is stubbed.
 */
const completers = {
  bash: 'read -ra COMP_WORDS <<< "$LINE."; COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); COMP_WORDS[-1]=${LINE##* }; _skein; echo "${COMPREPLY[@]}"',
  zsh: 'words=("${(@s: :)LINE}"); CURRENT=$#words; compadd() { shift; print -r -- ${(M)@:#$words[-1]*} }; $_comps[skein]',
  fish: 'complete --do-complete "$LINE" | string match -- (string split " " $LINE)[-1]"*"; true',
}

for (const [shell, request] of Object.entries(completers)) {
  const skip = spawnSync(shell, ['--version']).error !== undefined && `not installed: ${shell}`
  t.test(`${shell} completes commands, flags and values`, { skip }, async (t) => {
    const deps = fakeDeps()
    t.equal(await run(deps, `completion ${shell}`), 0)
    const dir = t.testdir({ script: deps.out() })
    for (const [LINE, expected] of Object.entries(expectedCompletions)) {
      const env = { PATH: '/usr/bin:/bin', HOME: dir, LINE }
      const output = execFileSync(shell, ['-c', `source ./script; ${request}`], { cwd: dir, env, encoding: 'utf8' })
      t.same(output.match(/\S+/g)?.sort() ?? [], expected, LINE)
    }
  })
}
