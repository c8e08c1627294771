/**
 * Tests which writes through skein's Docker Engine API overtake (supersede) a skein deploy of the same stack that is in progress,
 * making it fail. The API is served from a client connection, as in `skein docker-socket`.
 *
 * Docker's API has no stack requests, so the command is inferred. A fresh spec with the stack's label means
 * `docker stack deploy`, while sending back an inspected spec means `docker service update`. Deleting the stack's last service
 * means `docker stack rm`.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { connect } from '../../../../lib/index.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { startPeer } from '../../../support/cluster.js'
import { startApi } from '../../../unit/frontends/docker-api/support.js'

const peer = await startPeer(t, {})
const client = await connect(await peer.invite('manager'), { logger: silentLogger })
t.teardown(() => client.stop())
const api = await startApi(t, client)

const image = `app@sha256:${'1'.repeat(64)}`
const specOf = (name: string) => ({
  Name: `app_${name}`,
  Labels: { [stackLabel]: 'app' },
  TaskTemplate: { ContainerSpec: { Image: image } },
  Mode: { Replicated: { Replicas: 0 } },
})

async function update(name: string, spec?: object) {
  const { Version, Spec } = (await api.request(`GET /services/app_${name}`)).body
  return await api.request(`POST /services/app_${name}/update?version=${Version.Index}`, spec ?? Spec)
}

/** Deploys another service of the stack, and runs `write` in the middle of that deploy, as could happen during a slow build. */
async function deployAround(write: () => Promise<{ readonly status: number }>): Promise<void> {
  const text = JSON.stringify({ services: { own: { image, deploy: { replicas: 0 } } } })
  await peer.stacks.deploy({ name: 'app', text }, { confirm: async () => (await write()).status < 300 })
  await peer.services.remove('app_own')
}

t.test('docker stack deploy and docker stack rm overtake a deploy, and commands for one service do not', async (t) => {
  const deployed = /overtaken by \w.* through Docker's socket/
  for (const name of ['a', 'b'])
    await t.rejects(
      deployAround(() => api.request('POST /services/create', specOf(name))),
      deployed,
    )
  await t.rejects(
    deployAround(() => update('a', specOf('a'))),
    deployed,
    'also without changes',
  )
  await t.resolves(deployAround(() => update('a')))
  await t.resolves(deployAround(() => api.request('DELETE /services/app_a')))
  await t.rejects(
    deployAround(() => api.request('DELETE /services/app_b')),
    /overtaken by \w.* was removed/,
  )
})
