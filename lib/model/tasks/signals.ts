/** Reads the signals that a container can be sent. They are Linux's, whatever the client runs on. Pure. */

import { invalidOption } from '../options.js'

const names = new Set(
  `HUP INT QUIT ILL TRAP ABRT IOT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ
   VTALRM PROF WINCH IO POLL PWR SYS RTMIN RTMAX`.split(/\s+/),
)
const realTimeForm = /^(?:RTMIN\+(?:[1-9]|1[0-5])|RTMAX-(?:[1-9]|1[0-4]))$/
const numberMax = 64

/**
 * Reads a signal as Docker does: a number, or a name with or without `SIG`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function parseSignal(input: string | number): string {
  const name = String(input).toUpperCase().replace(/^SIG/, '')
  if (names.has(name) || realTimeForm.test(name)) return `SIG${name}`
  if (/^[1-9]\d?$/.test(String(input)) && Number(input) <= numberMax) return String(input)
  const message = `signal: ${JSON.stringify(input)} is unknown; expected a name such as SIGHUP, or a number from 1 to ${numberMax}`
  throw invalidOption('signal', message, input)
}
