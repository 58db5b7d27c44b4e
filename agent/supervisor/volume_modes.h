/* A platform may open a volume to a group at each mount, as Kubernetes does for fsGroup. PostgreSQL, libpq and the
 * controller refuse a data directory, a key or a passfile with such a mode. One user runs everything in a container,
 * so nothing there needs more than the owner's bits, and the group of a file does not matter. */
#ifndef AGENT_SUPERVISOR_VOLUME_MODES_H
#define AGENT_SUPERVISOR_VOLUME_MODES_H

/* Removes all other bits from this user's files on the volume. The volume's root keeps its mode, by which the platform
 * decides whether to change everything again. A failure is logged, since few files have a mode that matters. */
void volume_make_private(void);

#endif
