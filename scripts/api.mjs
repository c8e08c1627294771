// Fails if this build removes or incompatibly changes anything in the API of the recorded release.
// Only the changes in scripts/api/intended-breaks.txt are allowed.
// --record ARCHIVE: replaces the record with the API of a release, given as the archive that `npm pack` makes.
import { parseArgs } from 'node:util'
import { checkBuild, openWithRecord } from './api/check.mjs'
import { recordRelease } from './api/record.mjs'

const { record } = parseArgs({ options: { record: { type: 'string' } } }).values
if (record !== undefined) await recordRelease(record)
else {
  const breaks = await checkBuild(openWithRecord())
  for (const line of breaks) console.error(line)
  if (breaks.length > 0) process.exitCode = 1
  else console.log('This build is compatible with the recorded release, except for its intended breaks.')
}
