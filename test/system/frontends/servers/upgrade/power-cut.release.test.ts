/**
 * Tests a power cut during `skein server upgrade`. The server is a QEMU machine, so `servers.cut` loses whatever it has not
 * synced to disk. It is the only manager, so the cluster pauses during the upgrade. `useBuild` makes a new build to install, and
 * `killUpgradeAt` kills the upgrade after its output matches and the callback has run.
 */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { bootServers, serversBlocker } from '../../../../support/servers.js'
import { killUpgradeAt, untilSwitched, useBuild } from './support.js'

const lacksQemu = ['qemu-system-x86_64', 'qemu-img'].some((program) => spawnSync(program, ['--version']).error !== undefined)
const skip = serversBlocker() ?? (lacksQemu && 'needs the Debian packages qemu-system-x86 and qemu-utils')

t.test(
  'the switch to a new version survives a power cut, and a second upgrade command finishes the upgrade',
  { skip },
  async (t) => {
    const servers = await bootServers(1, 'qemu')
    t.teardown(() => servers.stop())
    const skein = (line: string) => servers.skein(line.split(' '))
    t.match(await skein(`server add admin@h1 --yes --ssh-config ${servers.sshConfig}`), { code: 0 })
    // Under emulation, Docker responds very slowly to the probes of `doctor`, and the upgrade's health check waits for them.
    const withoutEngine = "sed -i '/^ExecStart=./s/$/ --no-docker/' /etc/systemd/system/skein.service"
    await servers.on(1, `${withoutEngine} && sync && systemctl daemon-reload && systemctl restart skein`)
    t.match(await skein('kv put colour blue'), { code: 0 })
    const old = await servers.on(1, 'readlink /opt/skein/current')
    useBuild(servers, '// the next build')
    // The power is cut once the link /opt/skein/current points to the new version and the old peer is stopping.
    const output = await killUpgradeAt(servers, /switching/, async () => {
      await servers.on(1, `${untilSwitched}; while systemctl -q is-active skein; do sleep 0.2; done`)
      await servers.cut(1)
    })
    t.match(output, /PAUSE: with one manager/)
    await servers.up(1)
    const current = await servers.on(1, 'systemctl start skein && readlink /opt/skein/current')
    t.not(current, old)
    // An upgrade holds back the feature level, the cluster's set of enabled features, until it has finished.
    t.match(await skein('server upgrade --yes'), { code: 0, stderr: /the feature level is released/ })
    t.match(await skein('kv get colour'), { stdout: /blue/ })
    t.equal(await servers.on(1, 'ls /opt/skein | grep -E "^(0|previous)"'), current)
  },
)
