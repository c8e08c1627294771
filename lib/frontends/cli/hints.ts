/** Maps commands known from Docker and other tools to skein's equivalents. commander handles misspellings. */

const commands: ReadonlyMap<string, string> = new Map([
  ['delete', 'rm removes'],
  ['inspect', 'it stands behind a noun: skein service inspect NAME, skein task inspect NAME'],
  ['logs', 'it stands behind a noun: skein service logs NAME, skein task logs NAME'],
  ['ps', 'skein service ps NAME lists the tasks of a service, skein task ls all'],
  ['rollback', 'it stands behind a noun: skein service rollback NAME, skein stack rollback NAME'],
  ['run', 'skein service create -- COMMAND...'],
  ['set', 'skein kv put KEY VALUE'],
  ['start', 'skein service scale NAME=1, or restart for what has given up'],
  ['stop', 'skein service scale NAME=0'],
  ['swarm', 'skein up starts a manager, skein invite prints how others join'],
  ['up', 'skein stack deploy -c FILE STACK'],
])

const options: ReadonlyMap<string, string> = new Map([
  ['--availability', 'skein node drain, pause or activate'],
  ['--env-remove', '--env-rm'],
  ['--restart', '--restart-condition'],
  ['--with-registry-auth', 'skein registry login stores the credentials once for the whole cluster'],
  ['--filter', 'add --format json, and choose by a tool for JSON'],
])

/** A hint to add to a usage error, if there is one. */
export function hintFor(message: string): string | undefined {
  const [, kind, word = ''] = /unknown (command|option) '([^'=]*)/.exec(message) ?? []
  return kind === undefined ? undefined : (kind === 'command' ? commands : options).get(word)
}
