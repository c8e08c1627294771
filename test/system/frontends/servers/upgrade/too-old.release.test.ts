/** Tests that `skein server upgrade` refuses servers below the minimum feature level, and that the steps which it prints work. */
import { join } from 'node:path'
import t from 'tap'
import { firstReleaseOf, minimumLevel, releaseLevel, releaseVersion } from '../../../../../lib/base/version.js'
import { type EarlierRelease, lacksRelease, lastRelease } from '../../../../support/earlier-releases.js'
import { eventually } from '../../../../support/engine.js'
import { install } from '../../../../support/installation.js'
import { bootServers, serversBlocker } from '../../../../support/servers.js'
import { useRelease } from './support.js'

const tooOld = firstReleaseOf(minimumLevel - 1) as EarlierRelease
const skip = serversBlocker() ?? (lacksRelease(tooOld) || lacksRelease(lastRelease))

t.test(`a server of ${tooOld} is upgraded through ${lastRelease}`, { skip }, async (t) => {
  const servers = await bootServers(1)
  t.teardown(() => servers.stop())
  const skein = (line: string) => servers.skein(line.split(' '))
  const folders = () => servers.on(1, 'ls /opt/skein; readlink /opt/skein/current; systemctl show -P MainPID skein')
  const isRefused = async (why: string) => {
    const before = await folders()
    install(join(servers.home, 'skein'))
    t.match(await skein('server upgrade --yes'), { code: 1, stderr: new RegExp(`${why}.*Install skein ${lastRelease}`, 's') })
    t.equal(await folders(), before, 'nothing has changed')
  }
  useRelease(servers, tooOld)
  t.match(await skein(`server add admin@h1 --yes --ssh-config ${servers.sshConfig}`), { code: 0 })
  await skein('kv put kept yes')
  await skein('level hold')
  await isRefused(`it runs skein ${tooOld}`)

  useRelease(servers, lastRelease)
  t.match(await skein('server upgrade --yes'), { code: 0 })
  await isRefused(`the cluster is at feature level ${minimumLevel - 1}`)

  useRelease(servers, lastRelease)
  await skein('level release')
  await eventually('the minimum is reached', async () => (await skein('level show')).stdout.startsWith(`level ${minimumLevel}`))
  install(join(servers.home, 'skein'))
  t.match(await skein('server upgrade --yes'), { code: 0 })
  await eventually('the level rises', async () => (await skein('level show')).stdout === `level ${releaseLevel}\n`)
  t.match(await folders(), releaseVersion)
  t.match((await skein('kv get kept')).stdout, /^yes/)
})
