/** This release, as in package.json. */
export const releaseVersion = '0.3.0'

/**
 * Counts the changes to what peers of one cluster exchange and replicate: release 0.1.0 understands level 1. Two ends of a link agree on
 * the lower of their levels, and a cluster uses what all its managers understand (`model/level`).
 */
export const releaseLevel = 3
