/**
 * A fake `ssh -W` for the tunnel tests. The `-F` file is JSON that maps each host to its peer's port, to `silent` for a host that
 * never responds, or to the error message with which ssh fails. Each invocation creates a file named with its process id next to
 * that file.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'

const argumentAfter = (flag: string): string => process.argv[process.argv.indexOf(flag) + 1] ?? ''
const [config, host] = [argumentAfter('-F'), argumentAfter('--')]
writeFileSync(`${config}.${host}.${process.pid}`, '')
const response: number | string = JSON.parse(readFileSync(config, 'utf8'))[host]

function fail(message: string): never {
  process.stderr.write(`${message}\n`)
  process.exit(255)
}

if (response === 'silent') process.stdin.resume()
else if (typeof response === 'string') fail(response)
else {
  const [address, port] = argumentAfter('-W').split(':')
  const socket = connect(address === '127.0.0.1' ? response : Number(port), '127.0.0.1')
  socket.on('error', () => fail('channel 0: open failed: connect failed: Connection refused\nstdio forwarding failed'))
  process.stdin.pipe(socket).pipe(process.stdout)
  socket.on('close', () => process.exit())
}
