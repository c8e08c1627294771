/**
 * Tests `skein server upgrade` from release 0.6.0 to this build, on three Debian servers with real systemd and Docker.
 *
 * The harness installs the old release, and deploys a website and PostgreSQL. During the upgrade, one client requests the site
 * from every server, and another inserts rows. No request or insert may fail, and the table must hold as many rows as were
 * confirmed. Neither the upgrade nor a redeploy of the same files may replace a container. Afterwards, the feature level (the
 * number of the feature set that all managers support) must rise to this build's, and the old release must refuse an upgraded
 * data directory.
 */
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic('0.6.0')
