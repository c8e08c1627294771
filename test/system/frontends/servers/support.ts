import type { Test } from 'tap'
import { bootServers, type Servers } from '../../../support/servers.js'

/**
 * Boots Debian test servers h1 to hN, and stops them when the test ends. The returned `server` function runs `skein server`
 * against them through ssh.
 */
export async function startTestServers(t: Test, count: number, mode?: 'qemu') {
  const servers = await bootServers(count, mode)
  t.teardown(servers.stop)
  const server = (commandLine: string) => servers.skein(['server', ...commandLine.split(' '), '--ssh-config', servers.sshConfig])
  return { ...servers, server }
}

export async function roles({ skein }: Servers): Promise<string> {
  const { items } = JSON.parse((await skein(['node', 'ls', '--format', 'json'])).stdout) as { items: Record<string, string>[] }
  return items.map(({ name, role, state }) => `${name} ${role} ${state}`).join(', ')
}
