/**
 * Tests the parsing and validation of a service's ports, including Docker's short syntax. A task without an image runs as a
 * process on the host.
 */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { parsePorts } from '../../../../lib/model/traffic/short-ports.js'
import { withOwnPorts } from '../../../../lib/runtime/agent/task-traffic.js'

const resolve = (ports: unknown, task: object = { command: ['work'] }) =>
  resolveServiceSpec({ name: 'web', task, ports }).resolved

t.test('short forms expand to ports', async (t) => {
  const cases = [
    [80, [{ target: 80 }]],
    ['8080:80', [{ target: 80, published: 8080 }]],
    ['53:53/UDP', [{ target: 53, published: 53, protocol: 'udp' }]],
    ['127.0.0.1::80', [{ target: 80, address: '127.0.0.1' }]],
    ['[::1]:81:80', [{ target: 80, published: 81, address: '::1' }]],
    ['::1:81:80', [{ target: 80, published: 81, address: '::1' }]],
    ['70-71', [{ target: 70 }, { target: 71 }]],
    ['90-91:70-71', [70, 71].map((target) => ({ target, published: target + 20 }))],
    ['90-91:70', [90, 91].map((published) => ({ target: 70, published }))],
  ] as const
  for (const [input, ports] of cases) t.strictSame(parsePorts(input), ports, String(input))
})

t.test('a bad port is refused with its path', async (t) => {
  const cases = [
    [['http'], /^ports\[0\]: expected \[\[ADDRESS/],
    [[80, '70000:80'], /^ports\[1\]: expected ports from 1 to 65535/],
    [['80/sctp'], /tcp or udp/],
    [['1-65535'], /at most 1024/],
    [['1-1000', '2001-3000'], /at most 1024 ports in all/],
    [['90-92:70-71'], /same length/],
    [['1.2.3:80:80'], /IP address/],
    [[{ address: '1.2.3' }], /^ports\[0\].address/],
    [[{ targett: 80 }], /did you mean target/],
    [[null], /^ports\[0\]: expected an object/],
    [['81:80', '127.0.0.1:81:82'], /published twice/],
    [[{ name: 'a-b' }, { name: 'A_B', target: 80 }], /own name/],
    [['81:80', '82:81'], /listens on 81\/tcp itself/],
  ] as const
  for (const [ports, message] of cases) t.throws(() => resolve(ports), { code: 'ERR_SKEIN_INVALID_SPEC', message })
})

t.test('a process that listens on its published port has host mode, and a container has not', async (t) => {
  t.equal(resolve(['80:80']).ports?.[0]?.mode, 'host')
  t.equal(resolve(['80:80'], { image: 'web' }).ports?.[0]?.mode, 'ingress')
})

t.test('moving an ingress port leaves the task template as it is', async (t) => {
  t.strictSame(resolve(['81:80']).task, resolve(['82:80']).task)
})

t.test('ports without a target reach the task in variables', async (t) => {
  // The task's environment if it listens on the ports 1 and 2, in the order of the list.
  const envOf = (ports: unknown) => withOwnPorts(resolve(ports).task, [1, 2]).env
  t.strictSame(envOf([{ name: 'admin-ui' }, {}]), { PORT_ADMIN_UI: '1', PORT: '2' })
  t.strictSame(envOf([{ target: 1 }, { name: 'http' }]), { PORT_HTTP: '2', PORT: '2' })
})
