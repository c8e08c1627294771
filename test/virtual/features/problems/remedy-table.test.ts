/** Tests that the table in test/virtual/features/problems/remedies has a row for each kind of problem that prints a command, or a reason why not. */
import t from 'tap'
import { buildProgram } from '../../../../lib/frontends/cli/program.js'
import { fakeDeps } from '../../../support/cli/fake-deps.js'
import { read } from '../../../support/documents.js'
import { commandsIn, messagesOfLib } from '../../../support/printed-commands.js'
import { features } from '../../../unit/features/problems/problem-context.js'
import { acmeRows } from './remedies/acme-rows.js'
import { dataRows } from './remedies/data-rows.js'
import { hostRows } from './remedies/host-rows.js'
import { virtualRows } from './remedies/rows.js'
import { socketRows } from './remedies/socket-rows.js'

const rows = [...virtualRows, ...dataRows, ...hostRows, ...socketRows, ...acmeRows]

const topicsWithoutRow = {
  'print no command':
    'dial duplicate ports reach proxy blobs writers backupPause snapshotPause snapshotSpace keeper memory backupScript appHeap dataMemory jobStorage',
  'are followed in host-shutdown.test.ts': 'voting',
  'need an engine': 'container tunnel mtu unsaved missedData disk volumeBytes namespace purge',
}

/** Remedies without a row, as the source has them. */
const remediesWithoutRow: Readonly<Record<string, RegExp>> = {
  'needs an engine': /skein compose start|network set-mtu|give the data up|give the data back|give it up with skein node rm/,
  'is followed in host-shutdown.test.ts': /^run skein node promote/,
  'is shown only a day after a renewal, and is followed in mounted-certificates.test.ts': /^finish or abort its rollout/,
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
  const countOf = (text: string): number => remedies.filter((each) => each === text).length
  t.strictSame(
    remedies.filter((text) => countOf(text) > [...played, ...excused].filter((pattern) => pattern.test(text)).length),
    [],
    'kinds whose remedies read the same have a row each',
  )
  t.strictSame(
    excused.filter((pattern) => !remedies.some((text) => pattern.test(text))),
    [],
    'no reason is left over',
  )
})
