/** The schemas of values that several fields of a spec share, or that are too long for a row of `spec-fields`. */

import { dayMs } from '../../base/clock.js'
import { tmpfsOptionForm } from '../data/mount.js'
import { integerInRange, listOf, mapOf, number, object, text, textMap, textOr } from '../validate.js'

// The same syntax as Swarm's names, written so that the pattern never backtracks.
const nameForm = /^(?=.{1,63}$)[A-Za-z0-9](?:[-_A-Za-z0-9]*[A-Za-z0-9])?$/
const expectedName = '1 to 63 letters, digits, - and _, first and last a letter or digit'
const noNul = /^[^\0]*$/
const labelKeyForm = /^[A-Za-z0-9_][A-Za-z0-9_.\-/]{0,127}$/
const expectedLabelKey = 'a label name of 1 to 128 letters, digits, _ . - and /'
const labelValueForm = /^[^\0]{0,4096}$/
const expectedLabelValue = 'text of at most 4096 characters (quote numbers and booleans)'

export const nameSchema = text(nameForm, expectedName)
/** Labels of services and nodes alike. */
export const labelsSchema = textMap(labelKeyForm, expectedLabelKey, labelValueForm, expectedLabelValue)
/** Proxies for containers are configured with service labels such as `tls.domains[0].main` and `caddy.@api`. */
export const proxyLabelsSchema = textMap(
  /^[!-<>-~]{1,256}$/,
  'a label name of 1 to 256 characters, without spaces and =',
  labelValueForm,
  expectedLabelValue,
)

export const milliseconds = integerInRange(0, dayMs, 'milliseconds')
export const someMilliseconds = integerInRange(1, dayMs, 'milliseconds')
export const bytesFrom = (least: number) => integerInRange(least, Number.MAX_SAFE_INTEGER, 'bytes')
export const cpus = number(0.001, 65_536, 'CPUs, 1 is one core')
export const priority = integerInRange(-1_000, 1_000, 'higher is served first')
export const commandArgs = listOf(text(noNul, 'text without NUL'), 1024, 'command words')
export const variables = textMap(/^[^=\0]{1,256}$/, 'a variable name without "="', noNul, 'text (quote numbers and booleans)')
export const texts = textMap(/^[^\0]{1,512}$/, 'a name of 1 to 512 characters', noNul, 'text (quote numbers and booleans)')
export const pairs = textMap(
  /^[^\0]{1,256}$/,
  'a name of 1 to 256 characters',
  /^[^\0]{0,4096}$/,
  'text of at most 4096 characters',
)
export const absolutePath = text(/^\/[^\0]{0,4095}$/, 'an absolute path')
export const listeningPort = integerInRange(1, 65_535, 'the port on which the task listens')
export const probedPort = textOr(text(/^.{1,63}$/, 'a name in ports'), integerInRange(1, 65_535, 'a port; or a name in ports'))
export const serviceName = text(/^[-\w]{1,63}$/, "a service's name")

export const wordForm = /^[^\s\0]{1,255}$/
export const textList = (form: RegExp, one: string, many: string) => listOf(text(form, one), 256, many)
export const capabilities = textList(/^[A-Za-z_]{1,64}$/, 'a capability such as NET_ADMIN, or ALL', 'capabilities')
export const devices = textList(/^\/[^:\0]+(?::\/[^:\0]+)?(?::[rwm]{1,3})?$/, '/dev/on-host[:/dev/in-container][:rwm]', 'devices')
export const cdiDevices = textList(/^[-\w.]+\/[-\w.]+=[-\w.:]+$/, 'a CDI name such as nvidia.com/gpu=all', 'devices')
export const securityOptions = textList(/^[^\0]+$/, 'an option such as no-new-privileges', 'security options')
export const aliases = mapOf(text(wordForm, 'a network name'), textList(wordForm, 'a host name', 'aliases'))
export const platform = text(/^\w{1,32}(?:\/[-\w.]{1,32}){0,2}$/, 'a platform such as linux/arm64')
const ulimit = integerInRange(-1, Number.MAX_SAFE_INTEGER, '-1 for no limit')
export const ulimits = mapOf(text(/^[a-z]{1,32}$/, 'a limit such as nofile'), object({ soft: ulimit, hard: ulimit }))
export const tmpfsOptions = listOf(text(tmpfsOptionForm, 'an option of a tmpfs, such as exec or uid=1000'), 32, 'options')

/** An image name becomes part of a request's path, so it must not contain `..`, `?` or `#`. */
export const image = text(
  /^(?!.*(?:\.\.|\/\/|\/\.))[A-Za-z0-9[][-\w.:/@[\]]{0,511}$/,
  'an image such as nginx:1.27 or registry.example.com/team/app@sha256:…',
)
export const imageIds = textMap(/^.{1,255}$/, 'a node name', /^(?:sha256:[0-9a-f]{64})?$/, 'an image id')

// Swarm's constraint syntax. `constraints.ts` checks the keys.
const constraintForm =
  /^\s*[A-Za-z_][A-Za-z0-9\-_.]+\s*(?:==|!=)\s*[A-Za-z0-9:\-_.*()?+[\]\\^$|/][A-Za-z0-9:\-_\s.*()?+[\]\\^$|/]*$/
export const constraints = listOf(
  text(constraintForm, 'a constraint like "node.labels.zone == eu" or "node.role != manager"'),
  64,
  'constraints',
)
export const spread = listOf(
  text(/^\s*[A-Za-z_][A-Za-z0-9\-_.]+\s*$/, 'a node attribute like node.labels.zone'),
  16,
  'node attributes',
)

export const fileName = text(
  /^(?=.{1,128}$)[A-Za-z0-9_][-_.A-Za-z0-9]*$/,
  'a file name of 1 to 128 letters, digits, - _ and ., not beginning with - or .',
)
// No segment may be `.` or `..`, so the path cannot leave its directory. No segment can exceed the limit on file names.
const filePathForm = /^(?=.{1,255}$)\/?(?:\.{0,2}[-_A-Za-z0-9][-_.A-Za-z0-9]*\/)*\.{0,2}[-_A-Za-z0-9][-_.A-Za-z0-9]*$/
export const filePath = text(
  filePathForm,
  'a path like nginx.conf or /etc/app/app.conf, of at most 255 letters, digits, - _ . and /, without . or .. as a part',
)

// A fixed list, because the operating system's list differs between hosts and all replicas must decide alike.
const signalNames =
  'HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS'
export const signal = text(new RegExp(`^SIG(?:${signalNames.replaceAll(' ', '|')})$`), 'a signal name such as SIGTERM or SIGINT')

/**
 * The time without a manager after which a node stops a task. The minimum is five heartbeats. That is longer than an election
 * plus a registration, so a leader change stops no task.
 */
export const selfFence = integerInRange(5_000, 3_600_000, 'milliseconds without a manager; leave it out for a task that runs on')
