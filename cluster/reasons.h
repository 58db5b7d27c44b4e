/* The reason codes on which a program of ours acts. docs/problems.md lists all codes. */
#ifndef CLUSTER_REASONS_H
#define CLUSTER_REASONS_H

#endif
