/**
 * Tests changes to the off-site backup schedule while the leader is waiting for a slow bucket (the target). A run is one backup.
 * `S3StandIn` is a fake S3 server: `hold(matches)` stalls a matching request, and resolves to a function that releases it.
 */
import t, { type Test } from 'tap'
import { markerKey } from '../../../../../lib/features/backup/off-site/layout.js'
import { eventually, startPeer } from '../../../../support/cluster.js'
import { type S3RequestRecord, S3StandIn, sendS3Error } from '../../../../support/s3-stand-in.js'

/** Setting a schedule checks the bucket with a marker object. Stalling that request stalls the call. */
const isMarkerRequest = ({ key }: S3RequestRecord) => key.endsWith(markerKey)

async function start(t: Test) {
  const server = await S3StandIn.start(t)
  const peer = await startPeer(t, { name: 'm1' })
  return { server, peer, backups: peer.backups, target: { url: 's3://vault/a', s3: server.s3, passphrase: 'correct horse' } }
}

// Columns: the moment, the request that is stalled, and how many of the three old backups are deleted all the same.
for (const [during, method, removed] of [
  ['an upload', 'PUT', 0],
  ['the first removal', 'DELETE', 1],
] as const)
  t.test(`a longer retention that is set during ${during} saves the other runs`, async (t) => {
    const { server, backups, target } = await start(t)
    const names: string[] = []
    while (names.length < 3) names.push((await backups.run(target)).name)
    const held = server.hold((seen) => seen.method === method && !isMarkerRequest(seen))
    await backups.schedule({ ...target, cron: '* * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
    const release = await held
    await backups.schedule({ ...target, keep: { last: 100 } })
    release()
    const isNew = ({ name }: { name: string }) => !names.includes(name)
    await eventually('a second run begins', async () => (await backups.list()).filter(isNew).length >= 2)
    t.equal((await backups.list()).filter((run) => !isNew(run)).length, 3 - removed)
  })

t.test('turning retention off resolves the problem of a key that may not delete', async (t) => {
  const { server, peer, backups, target } = await start(t)
  server.fault = ({ method }, response) => method === 'DELETE' && sendS3Error(response, 403, 'AccessDenied')
  await backups.schedule({ ...target, cron: '* * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
  const problem = async () => (await peer.problems()).items.find(({ id }) => id === 'backup/prune')
  t.match(await eventually('it is listed', problem), { remedy: /--no-prune/ })
  await backups.schedule({ ...target, prune: false })
  await eventually('it is resolved', async () => (await problem()) === undefined)
})

for (const url of [undefined, 's3://vault/b'])
  t.test(`a slow call does not undo a later ${url === undefined ? 'removal' : 'move'} of the schedule`, async (t) => {
    const { server, backups, target } = await start(t)
    await backups.schedule(target)
    const held = server.hold(isMarkerRequest)
    const slow = backups.schedule(target)
    const release = await held
    await (url === undefined ? backups.unschedule() : backups.schedule({ ...target, url }))
    release()
    await t.rejects(slow, { code: 'ERR_SKEIN_PRECONDITION', message: /another call has removed/ })
    t.equal((await backups.status()).schedule?.url, url)
  })

t.test('calls made on the leader time out while the bucket hangs, and change nothing', async (t) => {
  const { server, backups, target } = await start(t)
  const late = { code: 'ERR_SKEIN_STORAGE', message: /within the call's deadline/ }
  await backups.schedule(target)
  server.fault = isMarkerRequest
  await t.rejects(backups.schedule({ ...target, keep: { last: 1 } }, { deadlineMs: 1_000 }), late)
  server.fault = () => true
  await t.rejects(backups.list({ deadlineMs: 1_000 }), late)
  t.equal((await backups.status()).schedule?.keep.last, 3)
})
