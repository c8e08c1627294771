// The types that appear in parameters, but that only skein creates: users pass back a value that they received.
// They are compared as results, so they may gain required members. Never list a type that users write or implement.
import ts from 'typescript'

const passedBack = new Set([
  // Adapters and servers take a peer or a client.
  ...['Cluster', 'Client', 'Peer', 'Coordination', 'Replication', 'Topics'],
  // A driver that wraps another passes these on.
  ...['Assigned', 'DriverHost', 'EngineStoreHost'],
  // The result of one call is the argument of another.
  ...['Service', 'Meta', 'Stack', 'NodeDescription', 'RaftStatus', 'BasicStatus', 'Ready'],
])

/** Asks where a member is declared, so it also holds for `Pick<Cluster, 'kv'>`. Instances of classes are always passed back. */
export function isPassedBack(member) {
  return (member.declarations ?? []).some(({ parent }) => ts.isClassDeclaration(parent) || passedBack.has(parent.name?.text))
}
