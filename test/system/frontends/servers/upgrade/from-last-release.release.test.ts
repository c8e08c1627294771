/**
 * Tests `skein server upgrade` from the previous release to this build, on three Debian servers with real systemd and Docker.
 *
 * The harness installs the old release, and deploys a website and PostgreSQL. During the upgrade, one client requests the site
 * from every server, and another inserts rows. No request or insert may fail, and the table must hold as many rows as were
 * confirmed. Neither the upgrade nor a redeploy of the same files may replace a container. Afterwards, the cluster must enable
 * this build's features, and the old release must refuse an upgraded data directory.
 */
import { lastRelease } from '../../../../support/earlier-releases.js'
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic(lastRelease)
