#include "health/health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "health/detector.h"
#include "health/links.h"
#include "health/pace.h"
#include "health/report.h"
#include "health/watched.h"

/* One timer looks after all nodes; everything else follows from answers.
 *
 * Time: silence is measured on the loop's clock, which does not go on while one of our own callbacks runs;
 * the age of an answer on the clock that also counts a suspended machine. */

enum { LOGIN_EVERY_MS = 30000 };

/* --- The timer */

/* Long before anything can be said, it is time to look closely: here, and at the others of the cluster. */
static bool has_worry(const struct watched *node, uint64_t now)
{
    const struct detector *detector = &node->detector;
    const struct link *kept = node->kept;
    return kept == NULL || detector->refused || detector->given_up ||
           (kept->waiting && now - kept->asked_ms >= node->cluster->settings.probe_interval_ms / 2);
}

/* @stalled: we did not run, and what was answered meanwhile has not been read yet. Until it
 * is, this says nothing about the node; and to look more closely would only take more of a
 * machine that is too busy as it is. */
static void look_after(struct watched *node, uint64_t now, bool stalled)
{
    struct cluster *cluster = node->cluster;
    bool worried = !stalled && has_worry(node, now);
    if (worried && !node->worried) {
        pace_raise_alert(cluster);
    }
    node->worried = worried;
    if (node->kept != NULL && node->kept->waiting) {
        links_watch_transport(node, node->kept);
    }
    if (node->fresh != NULL) {
        links_watch_transport(node, node->fresh);
    }
    if (node->kept != NULL && !node->kept->waiting && now - node->kept->asked_ms >= pace_read_ms(node)) {
        links_ask_read(node);
    }
    if (!pace_leaves_to_stop(node, now)) {
        if (node->fresh == NULL && pace_wants_login(node, now)) {
            links_log_in(node);
        }
        links_look_after_writer(node, now);
    }
    if (!stalled) {
        report_judge(node, false);
    }
}

static void free_nodes(struct watched **nodes, bool all)
{
    while (*nodes != NULL) {
        struct watched *node = *nodes;
        if (all || node->dropped) {
            *nodes = node->next;
            free(node);
        } else {
            nodes = &node->next;
        }
    }
}

static void free_clusters(struct health *health, bool all)
{
    struct cluster **clusters = &health->clusters;
    while (*clusters != NULL) {
        struct cluster *cluster = *clusters;
        free_nodes(&cluster->nodes, all || cluster->dropped);
        if (all || cluster->dropped) {
            *clusters = cluster->next;
            free(cluster);
        } else {
            clusters = &cluster->next;
        }
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct health *health = timer->data;
    uint64_t now = uv_now(health->loop);
    uint64_t clock_ms = clock_now_ms();
    uint64_t late_ms = clock_ms > health->due_clock_ms ? clock_ms - health->due_clock_ms : 0;
    uint64_t tick_ms = health_is_resting(health) ? TURN_LEAD_MS : CALM_TICK_MS;
    free_clusters(health, false);
    health->n_alerts = 0;
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        health->n_alerts += cluster->alert_until_ms > now;
    }
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        tick_ms = pace_tick_ms(cluster) < tick_ms ? pace_tick_ms(cluster) : tick_ms;
        /* A longer tick must not stretch the interval. */
        if (tick_ms > CALM_TICK_MS && cluster->settings.probe_interval_ms % (2 * TURN_LEAD_MS) != 0) {
            tick_ms = CALM_TICK_MS;
        }
    }
    health->due_clock_ms = clock_ms + tick_ms;
    (void)uv_timer_start(timer, on_tick, tick_ms, 0); /* Now, because an alert below brings it forward. */
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        /* Less than this makes no verdict. */
        bool stalled = late_ms >= cluster->settings.down_after_ms / 3;
        for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
            if (stalled) {
                detector_forgive(&node->detector, now);
            }
            if (!node->dropped) {
                look_after(node, now, stalled);
            }
        }
    }
}

/* --- What to watch */

static void drop_node(struct watched *node)
{
    node->dropped = true;
    links_drop(&node->kept);
    links_drop(&node->fresh);
    links_drop(&node->writer);
}

static void drop_cluster(struct cluster *cluster)
{
    cluster->dropped = true;
    for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
        drop_node(node);
    }
}

static struct cluster *find_cluster(const struct health *health, const char *name)
{
    struct cluster *cluster = health->clusters;
    while (cluster != NULL && (cluster->dropped || strcmp(cluster->settings.cluster, name) != 0)) {
        cluster = cluster->next;
    }
    return cluster;
}

static bool is_at(const struct watched *node, const struct node_spec *spec)
{
    return !node->dropped && strcmp(node->observation.node, spec->name) == 0 &&
           strcmp(node->host, spec->host) == 0 && node->port == spec->port;
}

static void add_node(struct cluster *cluster, const struct node_spec *spec)
{
    struct watched *node = allocate(sizeof *node);
    node->cluster = cluster;
    node->port = spec->port;
    node->may_lead = spec->promote != PROMOTE_NEVER;
    (void)snprintf(node->host, sizeof node->host, "%s", spec->host);
    (void)snprintf(node->observation.node, sizeof node->observation.node, "%s", spec->name);
    (void)snprintf(node->observation.cluster, sizeof node->observation.cluster, "%s",
                   cluster->settings.cluster);
    detector_start(&node->detector, uv_now(cluster->health->loop));
    node->next = cluster->nodes;
    cluster->nodes = node;
}

void health_watch(struct health *health, const struct settings *settings, const struct node_spec *nodes,
                  unsigned n_nodes)
{
    struct cluster *cluster = find_cluster(health, settings->cluster);
    if (cluster == NULL) {
        cluster = allocate(sizeof *cluster);
        cluster->health = health;
        cluster->next = health->clusters;
        health->clusters = cluster;
    }
    bool same_login = strcmp(cluster->settings.login_user, settings->login_user) == 0 &&
                      strcmp(cluster->settings.login_dbname, settings->login_dbname) == 0;
    cluster->settings = *settings;
    uint32_t known = 0;
    for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
        unsigned i = 0;
        while (i < n_nodes && !is_at(node, &nodes[i])) {
            i++;
        }
        if (i < n_nodes && same_login) {
            known |= (1U << i);
            node->may_lead = nodes[i].promote != PROMOTE_NEVER;
        } else if (!node->dropped) {
            drop_node(node);
        }
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        if ((known & (1U << i)) == 0) {
            add_node(cluster, &nodes[i]);
            pace_note_change(cluster);
            pace_raise_alert(cluster);
        }
    }
}

static struct watched *find_node(const struct health *health, const char *cluster_name, const char *name)
{
    const struct cluster *cluster = find_cluster(health, cluster_name);
    struct watched *node = cluster != NULL ? cluster->nodes : NULL;
    while (node != NULL && (node->dropped || strcmp(node->observation.node, name) != 0)) {
        node = node->next;
    }
    return node;
}

void health_heed(struct health *health, const struct observation *report, bool leads)
{
    struct watched *node =
        report_finds_fault(report) ? find_node(health, report->cluster, report->node) : NULL;
    if (node == NULL) {
        return;
    }
    node->cluster->doubted_ms = loop_ms(node);
    if (!leads || (report->verdict != VERDICT_DOWN && report->obstacle == OBSTACLE_NONE)) {
        return;
    }
    /* A controller that stays cut off from the node must not keep the alert up. */
    bool is_news = node->reported_ms == 0 || loop_ms(node) - node->reported_ms >= ALERT_MS;
    node->reported_ms = loop_ms(node);
    if (is_news && node->observation.verdict == VERDICT_UP) {
        node->logins.own_ms =
            node->fresh == NULL && report->verdict != VERDICT_DOWN ? 0 : node->logins.own_ms;
        pace_raise_alert(node->cluster);
    }
}

void health_hear_turn(struct health *health, uint32_t self_id, uint32_t from_id, const struct turn *turn)
{
    struct watched *node = find_node(health, turn->cluster, turn->node);
    if (node == NULL || turn->age_ms >= loop_ms(node)) {
        return;
    }
    health->self_id = self_id;
    const uint64_t began_ms = loop_ms(node) - turn->age_ms;
    turns_hear(turn->kind == TURN_LOGIN ? &node->logins : &node->writes, from_id, began_ms);
    if (turn->kind == TURN_LOGIN) {
        links_reread_files(node, !node->observation.in_recovery);
    } else if (node->test_rest_ms > TEST_EVERY_MS && pace_is_calm(node->cluster)) {
        node->next_test_ms =
            began_ms + node->test_rest_ms - TEST_EVERY_MS; /* Its next round is within the rest. */
    }
}

void health_expect_stop(struct health *health, const char *cluster_name, const char *node_name)
{
    struct cluster *cluster = find_cluster(health, cluster_name);
    for (struct watched *node = cluster != NULL ? cluster->nodes : NULL; node != NULL; node = node->next) {
        node->is_stop_expected = strcmp(node->observation.node, node_name) == 0;
    }
}

void health_set_follower(struct health *health, bool is_follower)
{
    health->is_follower = is_follower;
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        pace_note_change(cluster);
    }
}

uint64_t health_quiet_ms(const struct health *health, const char *cluster_name)
{
    const struct cluster *cluster = find_cluster(health, cluster_name);
    return cluster == NULL ? 0 : uv_now(health->loop) - cluster->changed_ms;
}

void health_end_rest(struct health *health, const char *cluster_name)
{
    struct cluster *cluster = find_cluster(health, cluster_name);
    if (cluster != NULL) {
        pace_note_change(cluster);
    }
}

bool health_is_resting(const struct health *health)
{
    const struct cluster *cluster = health->clusters;
    while (cluster != NULL && (cluster->dropped || pace_is_resting(cluster))) {
        cluster = cluster->next;
    }
    return cluster == NULL;
}

void health_forget(struct health *health, const char *name)
{
    struct cluster *cluster = find_cluster(health, name);
    if (cluster != NULL) {
        drop_cluster(cluster);
    }
}

int health_new(const struct health_options *options, struct health **ret_health)
{
    struct health *health = calloc(1, sizeof *health);
    if (health == NULL) {
        return ERR_NOMEM;
    }
    health->loop = options->loop;
    health->observed = options->observed;
    health->probed = options->probed;
    health->data = options->data;
    health->timer.data = health;
    health->on_tick = on_tick;
    health->login_every_ms = options->login_every_ms != 0 ? options->login_every_ms : LOGIN_EVERY_MS;
    (void)snprintf(health->application_name, sizeof health->application_name, "pgregent-probe/%s",
                   options->controller);
    (void)snprintf(health->passfile, sizeof health->passfile, "%s", options->passfile);
    (void)snprintf(health->sslmode, sizeof health->sslmode, "%s", options->sslmode);
    health->requires_binding = options->requires_binding;
    (void)uv_timer_init(health->loop, &health->timer);
    *ret_health = health;
    return 0;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct health *health = handle->data;
    free_clusters(health, true);
    if (health->closed != NULL) {
        health->closed(health->data);
    }
    free(health);
}

void health_close(struct health *health, void (*closed)(void *data))
{
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        drop_cluster(cluster);
    }
    health->closed = closed;
    uv_close((uv_handle_t *)&health->timer, on_timer_closed);
}
