/**
 * The final check of the drill (the fault-injection test): once the stack is removed and skein has stopped, a host must have
 * nothing left but data and images.
 */
import { type Host, unit } from '../site/host.js'

export async function findLeftovers(host: Host): Promise<readonly string[]> {
  const { engine } = host
  const containers = await engine.containers()
  const networks = await engine.get<{ Name: string }[]>('/networks')
  const volumes = await engine.get<{ Volumes: { Name: string }[] | null }>('/volumes')
  if (containers === undefined || networks === undefined || volumes === undefined)
    return [`${host.name}: no answer of the engine`]
  const lines = async (script: string): Promise<string[]> =>
    (await host.run(['sh', '-c', script])).stdout.split('\n').filter(Boolean)
  const left = [
    ...containers.map(({ service, id }) => `container ${id} of ${service}`),
    ...networks.filter(({ Name }) => !['bridge', 'host', 'none'].includes(Name)).map(({ Name }) => `network ${Name}`),
    ...(volumes.Volumes ?? []).filter(({ Name }) => Name !== 'shop_db-data').map(({ Name }) => `volume ${Name}`),
    // `unit.user` is the account under which the peer runs.
    ...(await lines(`ps -o args= -U ${unit.user}`)).map((line) => `process ${line}`),
    ...(await lines('find /dev/shm /run/tmp -mindepth 1 -maxdepth 1')).map((line) => `file ${line}`),
    ...(await lines('iptables-save | grep -i skein')).map((line) => `rule ${line}`),
    ...(await lines('ip -o link | cut -d: -f2 | grep -vE "^ (lo|eth0|docker0|tunl0|sit0)\\b"')).map((line) => `interface${line}`),
  ]
  return left.map((each) => `${host.name}: ${each}`)
}
