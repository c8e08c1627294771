/**
 * The tasks that have an address on one node at a time. Each address is a line in the host's firewall, and all lines are written
 * again when a task gets or loses its address.
 */
export const taskAddressesMax = 4_096
