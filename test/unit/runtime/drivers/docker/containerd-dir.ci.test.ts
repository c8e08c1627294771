/**
 * Tests how a node locates Docker's data on its host. `containerdDirOf` takes the engine's `/info` response and the text of
 * containerd's configuration file.
 */
import t from 'tap'
import { containerdDirOf } from '../../../../../lib/runtime/drivers/docker/containerd-dir.js'
import { pathsOfNode } from '../../../../../lib/runtime/drivers/docker/host/probe.js'

const info = {
  DockerRootDir: '/mnt/docker',
  DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1']],
  Containerd: { Address: '/run/containerd/containerd.sock' },
}

t.test("layers are in the system containerd's directory only if the engine uses its image store", async (t) => {
  t.equal(containerdDirOf(info, ''), '/var/lib/containerd')
  t.equal(containerdDirOf(info, '#root = "/a"\n[plugins.x]\n  root = "/b"'), '/var/lib/containerd')
  t.equal(containerdDirOf(info, "version = 3\nroot = '/mnt/containerd'\n[grpc]"), '/mnt/containerd')
  t.equal(containerdDirOf({ ...info, DriverStatus: [['Backing Filesystem', 'extfs']] }, ''), undefined)
  t.equal(containerdDirOf({ ...info, Containerd: { Address: '/var/run/docker/containerd/containerd.sock' } }, ''), undefined)
})

t.test('copying a volume on a Mac is refused in plain words', async (t) => {
  await t.rejects(pathsOfNode('darwin'), /need a Linux node/)
})
