/** The public types of `cluster.doctor`, which checks whether a peer can be stopped safely, and what else needs attention. */
import type { HostProblem } from '../../../model/nodes/host-problem.js'
import type { FindingReason } from '../../../model/reasons/finding.js'
import type { Call } from '../call.js'

/** Narrows `doctor` to one node, to the checks of hosts, or to the present health. */
export interface DoctorOptions extends Call {
  /** The name or id of the node that is to be stopped. Default: any one manager. */
  readonly node?: string | undefined
  /** With `hosts`, only tests the rights, the firewall and the names that containers need, on `node` or on all nodes. */
  readonly only?: 'hosts' | undefined
  /** Checks the cluster as it is, instead of whether a peer may stop. An outage fails it. It excludes `node` and `only`. Default false. */
  readonly health?: boolean | undefined
}

/** The verdict of `doctor` on stopping a peer now, with its reasons. */
export interface Diagnosis {
  /** True if no finding has the state `stop`. */
  readonly safe: boolean
  /** What the checks have found. */
  readonly findings: readonly Finding[]
}

/** The name of one of the checks of `doctor`. */
export type Check = 'quorum' | 'nodes' | 'addresses' | 'releases' | 'certificates' | 'clocks' | 'log' | 'datagrams' | 'disks'

/** The result of one check by `doctor`, with a remedy if something is wrong. */
export interface Finding {
  /** The check that found it. */
  readonly check:
    | Check
    | HostProblem['check']
    | 'load'
    | 'elections'
    | 'services'
    | 'copies'
    | 'backups'
    | 'runtime'
    | 'mtu'
    | 'networks'
  /** `watch`: the peer may be stopped, but the finding needs attention. `stop`: do not stop the peer yet. */
  readonly state: 'fine' | 'watch' | 'stop'
  /** Set if the check found nothing bad, but could not be made in full. Its state is then never `fine`. */
  readonly unknown?: boolean
  /** What was found, for a person to read. */
  readonly text: string
  /** What was found, for programs; absent where all is fine. One check may find several things. */
  readonly reasons?: readonly FindingReason[]
  /** What to do; absent where all is fine. */
  readonly remedy?: string
}
