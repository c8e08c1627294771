/** Tests that the table in test/remedies has a row for each kind of problem that prints a command, or a reason why not. */
import t from 'tap'
import { buildProgram } from '../../lib/frontends/cli/program.js'
import { read } from '../documents.js'
import { features } from '../features/problems/problem-context.js'
import { fakeDeps } from '../frontends/cli/fake-deps.js'
import { dataRows } from '../remedies/data-rows.js'
import { virtualRows } from '../remedies/rows.js'
import { socketRows } from '../remedies/socket-rows.js'
import { commandsIn, messagesOfLib } from '../support/printed-commands.js'

const rows = [...virtualRows, ...dataRows, ...socketRows]

const topicsWithoutRow = {
  'print no command':
    'dial duplicate ports reach proxy blobs writers backupPause snapshotPause snapshotSpace keeper memory backupScript',
  'need an engine': 'container tunnel mtu unsaved missedData disk volumeBytes namespace purge',
  'need an ACME server': 'certificate switch',
  'need a whole machine': 'host clone lag',
}

/** Remedies without a row, as the source has them. */
const remediesWithoutRow: Readonly<Record<string, RegExp>> = {
  'needs an engine':
    /doctor --host|skein compose start|network set-mtu|give the data up|give the data back|give it up with skein node rm/,
  'needs an ACME server, or a second service with the same route': /certificate renew|certificate ls|see why it is not ready/,
  'needs an installation whose files are replaced': /once skein doctor § allows it/,
  'needs a second machine with a copy of the directory': /on the copy, run skein down/,
  'needs a store that refuses to delete': /turn retention off/,
  "is listed as a part of the service's problem with its tasks": /says why no task runs/,
}

t.test('every topic has a row or a reason', async (t) => {
  const listed = [
    ...new Set(rows.map(({ topic }) => topic)),
    ...Object.values(topicsWithoutRow).flatMap((each) => each.split(' ')),
  ]
  t.strictSame(listed.sort(), Object.keys(features.endings).sort())
})

t.test('every remedy with a command has a row or a reason', async (t) => {
  const program = await buildProgram(fakeDeps(), () => undefined)
  const remedies = messagesOfLib()
    .filter(({ file, text }) => commandsIn(program, text).length > 0 && /\bFoundProblem\b/.test(read(`lib/${file}`)))
    .map(({ text }) => text)
  const [played, excused] = [rows.map(({ remedy }) => remedy), Object.values(remediesWithoutRow)]
  t.strictSame(
    remedies.filter((text) => ![...played, ...excused].some((pattern) => pattern.test(text))),
    [],
  )
  t.strictSame(
    excused.filter((pattern) => !remedies.some((text) => pattern.test(text))),
    [],
    'no reason is left over',
  )
})
