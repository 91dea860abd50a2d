# A stand-in for Proxmox VE's storage lock, on one host. PVE_DIR replaces /etc/pve.
#
# As in Proxmox VE, errors appear only in $@, and the lock is released after 60 seconds while a program that the function has started
# runs on. Unlike there, a busy lock fails without a wait.
package PVE::Cluster;
use strict;

our $directory = $ENV{PVE_DIR} // "/etc/pve";

sub cfs_update { }

sub cfs_lock_storage {
    my ($storage, undef, $function) = @_;
    my $lock = "$directory/priv/lock/storage-$storage";
    mkdir "$directory/$_" for "priv", "priv/lock";
    unless (mkdir $lock) {
        $@ = "the lock of $storage was not obtained\n";
        return;
    }
    local $SIG{ALRM} = sub { die "the time for the lock of $storage is over\n" };
    my $outer_seconds = alarm 60;
    eval { $function->() };
    alarm $outer_seconds;
    rmdir $lock;
    return;
}

1;
