/**
 * Tests `skein server upgrade` from the previous release to this build, on three Debian servers with real systemd and Docker.
 *
 * The harness installs the old release, and deploys a website, PostgreSQL in Compose mode, and a stack on a routed network.
 * During the upgrade, one client requests the site from every server, another inserts rows, and the routed containers call each
 * other. No request, insert or call may fail, and the table must hold as many rows as were confirmed. Neither the upgrade nor a
 * redeploy of the same files may replace a container. Afterwards, the cluster must enable this build's features, and the old
 * release must refuse an upgraded data directory.
 */
import { lastRelease } from '../../../../support/earlier-releases.js'
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic(lastRelease)
