/** The labels by which a peer recognises its containers and networks. It touches nothing that lacks its node's id. */
export const label = {
  node: 'skein.node.id',
  service: 'skein.service.id',
  serviceName: 'skein.service.name',
  task: 'skein.task.id',
  taskName: 'skein.task.name',
  /** The container's own name. A container made from a committed image inherits all labels, but has another name. */
  container: 'skein.container.name',
  network: 'skein.network.id',
} as const

/** The `filters` parameter that lists one node's objects. */
export function ofNode(node: string): string {
  return JSON.stringify({ label: [`${label.node}=${node}`] })
}
