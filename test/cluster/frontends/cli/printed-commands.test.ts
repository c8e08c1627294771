/** Tests that the CLI accepts every command that a message or the manual's inline code names. */
import t from 'tap'
import { buildProgram } from '../../../../lib/frontends/cli/program.js'
import { fakeDeps } from '../../../support/cli/fake-deps.js'
import { documents, read } from '../../../support/documents.js'
import { commandsIn, messagesOfLib } from '../../../support/printed-commands.js'

const program = await buildProgram(fakeDeps(), () => undefined)

/** Texts that only look like commands, or that name a wrong one on purpose. */
const notCommands = /skein demo ·|skein service update \S+ --flag|skein (?:file|cluster):/

/** The library `skein/raft` prints this after the name of the directory, which is the argument. */
const namesItsDirectory = /^raft\/.*raft recover: lacks dir$/

/** A mere mention may leave out the arguments. An order to run the command may not, if `isExact`. */
function faultsIn(text: string, isExact = true): string[] {
  return commandsIn(program, text).flatMap(({ words, mistakes, missing, isOrder }) =>
    [...mistakes, ...(isExact && isOrder ? missing.map((name) => `lacks ${name}`) : [])].map(
      (fault) => `skein ${words.join(' ')}: ${fault}`,
    ),
  )
}

t.test('the check notices each kind of mistake, and tells commands from sentences', async (t) => {
  const wrong = {
    'run skein logs §; then wait': 'unknown command logs',
    'see `skein service status web`': 'unknown command status',
    'skein node rm § --purge removes it': 'unknown flag --purge',
    'use `skein service ps web db`': 'too many arguments: db',
    'run skein status --format yaml': '--format cannot be yaml',
    'run skein queue purge, or wait': 'lacks queue',
    'log in with `skein registry login §`': 'lacks --username',
  }
  for (const [text, fault] of Object.entries(wrong)) t.match(faultsIn(text), { length: 1, 0: fault }, text)
  t.strictSame(faultsIn('skein cannot know; skein task why § shows details, and `skein task exec -it web -- ls -l` too'), [])
})

t.test('every command in a message exists, with its flags and arguments', async (t) => {
  const messages = messagesOfLib()
  t.ok(messages.flatMap(({ text }) => commandsIn(program, text)).length > 400)
  t.strictSame(
    messages
      .flatMap(({ file, text }) => faultsIn(text).map((fault) => `${file}: ${fault}`))
      .filter((fault) => !notCommands.test(fault) && !namesItsDirectory.test(fault)),
    [],
  )
})

t.test("every command in the manual's inline code exists, with its flags", async (t) => {
  const spans = documents.flatMap((path) => {
    const prose = read(path).replace(/^ *```[\s\S]*?^ *```/gm, '')
    return (prose.match(/`[^`\n]+`/g) ?? [])
      .filter((span) => /^`(?:sudo |npx |\w+=\S+ )*skein /.test(span))
      .map((span) => ({ path, span }))
  })
  t.ok(spans.length > 500)
  t.strictSame(
    spans
      .flatMap(({ path, span }) => faultsIn(span.replaceAll('\\|', '|'), false).map((fault) => `${path}: ${fault}`))
      .filter((fault) => !notCommands.test(fault)),
    [],
  )
})
