package server

import (
	"context"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/diagnose"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/status"
)

// Routes registers the API. The control socket gets all of it, the node port only
// what members ask of each other.
func (srv *Server) Routes(node, control *http.ServeMux) {
	api.Handle(control, api.PathStatus, func(ctx context.Context, _ struct{}) (api.Status, error) {
		return status.WithoutQueries(srv.Status.Full(ctx)), nil
	})
	api.HandlePeer(node, api.PathOwner, srv.Status.Owners.Answer)
	api.Handle(control, api.PathHistory, func(context.Context, struct{}) ([]api.Move, error) {
		return status.WithoutQueries(srv.History.Moves()), nil
	})
	control.HandleFunc("GET "+api.PathLease, srv.Leases.Stream)
	srv.DebugRoutes(control)
	api.Handle(control, api.PathVIPs, func(ctx context.Context, _ struct{}) ([]api.VIP, error) { return srv.Status.Owners.VIPs(ctx), nil })
	api.Handle(control, api.PathTokens, func(context.Context, struct{}) ([]api.Token, error) { return srv.Trust.Tokens(), nil })
	api.Handle(control, api.PathAnnounceCheck, func(ctx context.Context, _ struct{}) ([]api.Announcer, error) {
		return srv.config.Announcers.Check(ctx)
	})
	api.Handle(control, api.PathAnnouncePlan, func(context.Context, struct{}) ([]api.AnnouncerPlan, error) { return srv.config.Announcers.Plan(), nil })
	api.Handle(control, api.PathReload, func(ctx context.Context, in api.ReloadRequest) (api.ReloadResult, error) {
		return srv.config.Daemon.Reload(ctx, in)
	})
	api.HandlePeer(node, commands.PathOutage, srv.Recorder.AcceptOutage)
	api.HandlePeer(node, commands.PathFiled, func(context.Context, struct{}) (placement.Filed, error) { return srv.config.File.Filed(), nil })
	api.Handle(control, api.PathLeave, srv.Members.Leave)
	api.Handle(control, api.PathPlan, func(ctx context.Context, _ struct{}) (api.RecoveryPlan, error) { return srv.Recovery.Plan(ctx) })
	api.Handle(control, api.PathRecover, srv.Recovery.Recover)
	api.Handle(control, api.PathBackup, srv.Recovery.Backup)
	api.Handle(control, api.PathPeers, srv.Members.SetPeers)

	api.Handle(control, api.PathDrill, srv.Drills.Run)
	api.HandlePeer(node, api.PathObserve, srv.Drills.Observe)
	srv.doctorRoutes(node, control)

	leaderDoes(srv, node, control, api.PathLoss, srv.Poller.NoteLoss)
	api.HandlePeer(node, api.PathIndex, forward.AsLeader(srv.Forward, srv.Forward.ReadIndex))
	// These are for the leader of the group that they name.
	api.HandlePeer(node, api.PathNote, srv.Recorder.NoteMove)
	api.HandlePeer(node, api.PathTransfer, srv.Transfers.Transfer)
	api.Handle(control, api.PathTransfer, srv.Transfers.AskToTransfer)
	api.HandlePeer(node, api.PathRotate, srv.Trust.BeginRotation)
	api.Handle(control, api.PathRotate, srv.Trust.RotateSecret)
	api.HandlePeer(node, api.PathDrain, forward.AsLeader(srv.Forward, srv.Drains.Drain))
	api.Handle(control, api.PathDrain, srv.Drains.DrainAndWarn)
	srv.connectionRoutes(node, control)
	srv.settingsRoutes(node, control)
	leaderDoes(srv, node, control, api.PathTrack, srv.Tracking.Track)
	api.HandlePeer(node, commands.PathUnit, srv.Tracking.DescribeUnit)
	api.HandlePeer(node, api.PathAcceptClosed, srv.Tracking.ForgetPort)
	api.Handle(control, api.PathAcceptClosed, srv.Tracking.AcceptClosed)
	api.Handle(control, api.PathServiceStop, srv.Tracking.ServiceStop)
	leaderDoes(srv, node, control, api.PathVIPAdd, srv.Addresses.Add)
	leaderDoes(srv, node, control, api.PathVIPDel, srv.Addresses.Delete)
	api.HandlePeer(node, api.PathRemove, forward.AsLeader(srv.Forward, srv.Members.Remove))
	api.Handle(control, api.PathRemove, srv.Members.AskToRemove)
	leaderDoes(srv, node, control, api.PathPromote, srv.Members.Promote)
	api.HandlePeer(node, api.PathToken, forward.AsLeader(srv.Forward, srv.Trust.CreateToken))
	api.Handle(control, api.PathToken, srv.Trust.TokenWithFiles)
	leaderDoes(srv, node, control, api.PathRevoke, srv.Trust.RevokeToken)
	leaderDoes(srv, node, control, api.PathConfig, srv.Addresses.Commit)
}

func (srv *Server) connectionRoutes(node, control *http.ServeMux) {
	api.HandlePeer(node, commands.PathDrainLimit, srv.Traffic.SetDrainLimit)
	api.HandlePeer(node, api.PathConnections, srv.Traffic.DrainProgress)
	api.Handle(control, api.PathConnections, srv.Traffic.AskProgress)
}

func (srv *Server) settingsRoutes(node, control *http.ServeMux) {
	api.Handle(control, api.PathSettings, srv.Settings.Show)
	api.Handle(control, api.PathSet, srv.Settings.Set)
	api.HandlePeer(node, api.PathSet, forward.AsLeader(srv.Forward, srv.Settings.CommitSet))
	api.HandlePeer(node, commands.PathTrial, srv.Settings.TryHere)
	api.HandlePeer(node, commands.PathPin, srv.Transfers.Pin)
}

// doctorRoutes registers what doctor asks of this daemon, and of the members.
func (srv *Server) doctorRoutes(node, control *http.ServeMux) {
	api.Handle(control, api.PathDoctor, func(ctx context.Context, _ struct{}) (doctor.Report, error) { return srv.Doctor.Examine(ctx) })
	api.HandlePeer(node, api.PathDoctorFacts, func(ctx context.Context, _ struct{}) (doctor.Facts, error) { return srv.Doctor.SelfCheck.Facts(ctx) })
	api.HandlePeer(node, api.PathDoctorTime, func(context.Context, struct{}) (api.DoctorTime, error) {
		return api.DoctorTime{Clock: time.Now()}, nil
	})
	api.HandlePeer(node, api.PathDoctorPayload, diagnose.EchoPayload)
	api.HandlePeer(node, api.PathDoctorDial, srv.Doctor.Dial)
	api.HandlePeer(node, api.PathDoctorProbe, srv.Doctor.Probe)
}

// leaderDoes registers a request that only the leader executes. Other nodes forward it from their
// control socket to the leader.
func leaderDoes[In, Out any](srv *Server, node, control *http.ServeMux, path string, f func(context.Context, In) (Out, error)) {
	here := forward.AsLeader(srv.Forward, f)
	api.HandlePeer(node, path, here)
	api.Handle(control, path, func(ctx context.Context, in In) (Out, error) {
		return forward.Change(ctx, srv.Forward, path, in, here)
	})
}
