/**
 * The maximum number of tasks that have an address on one node at a time. Each address is a rule in the host's firewall, and all
 * rules are rewritten when a task gains or loses its address.
 */
export const taskAddressesMax = 4_096
