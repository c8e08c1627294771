/** The files that PostgreSQL, MySQL or MariaDB, and MongoDB keep at the top of their data directories. */
export const databaseMarkers: readonly string[] = ['PG_VERSION', 'ibdata1', 'WiredTiger']
